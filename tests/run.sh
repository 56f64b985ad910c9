#!/usr/bin/env bash
# run.sh SHARD...: sets up and runs these shards of shards.txt, or `all` of them. Fails unless each of their tests ran and passed.
# `all` skips the shards that have passed on the same files, so an interrupted run resumes.
# With T set, it runs only the tests whose names contain that text, and sets up only what their shards need.
set -euo pipefail
cd "$(dirname "$0")/.."
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
logs=$target/test-logs
passes=$target/test-passes
export CARGO_BIN_EXE_redrive=$target/debug/redrive

# The test harness reports each test's time only if it believes that it is a nightly build.
timed=(-Zunstable-options --report-time)
unit_tests=(nice cargo test --workspace --no-fail-fast)
timed_unit_tests=("${unit_tests[@]}" --config "target.'cfg(unix)'.runner=['env','RUSTC_BOOTSTRAP=1']")

# End-to-end tests mostly wait for a broker or a consumer, so more run at a time than there are cores. A second shard uses the
# time in which the first starts its servers or waits for its last test.
threads=${RUST_TEST_THREADS:-4}
shards_at_once=2

fail() { echo "$*" >&2; exit 1; }
contains() { [[ " ${*:2} " = *" $1 "* ]]; } # WORD LIST...

select_shards() { # SHARD...
  local shard
  mapfile -t all < <(sed -n 's/^\[\([a-z-]*\)\].*/\1/p' tests/shards.txt)
  for shard in "${@:-}"; do
    contains "$shard" all "${all[@]}" || fail "There is no shard \"$shard\". Choose among these, with spaces between them: all ${all[*]}"
  done

  selected=() others=()
  for shard in "${all[@]}"; do
    if contains "$shard" "$@" || contains all "$@"; then selected+=("$shard"); else others+=("$shard"); fi
  done
}

# Prints a checksum of the files that Git does not ignore, the compiler and the settings of the tests.
fingerprint() {
  {
    git ls-files -z --cached --others --exclude-standard | grep -zvxFf <(git ls-files --deleted) | sort -zu | xargs -0 sha256sum
    rustc --version
    env | sed -n '/^REDRIVE_/p' | sort
  } | sha256sum | cut -c 1-16
}

# Moves the shards that have passed on this code from `selected` to `skipped`.
skip_passed() {
  local shard left=()
  for shard in "${selected[@]}"; do
    if [ -e "$passes/$code/$shard" ]; then skipped+=("$shard"); else left+=("$shard"); fi
  done
  selected=("${left[@]}")
}

# Prints the test binary of a shard, or nothing if the shard lists no tests.
binary_of() { # SHARD
  case $(sed -n "/^\[$1\]/{n;p}" tests/shards.txt) in
    simulation::*) echo simulation ;;
    ?*) echo redrive ;;
  esac
}

# Downloads run beside the builds. The builds take turns, because each uses every core.
set_up() {
  local shard need binary downloads=(rust-tools) builds=()
  for need in $(for shard in "${selected[@]}"; do sed -n "s/^\[$shard\]//p" tests/shards.txt; done | xargs -n 1 | sort -u); do
    if contains "$need" released jemalloc-operator; then builds+=("$need"); else downloads+=("$need"); fi
  done
  if contains pods "${selected[@]}" && ! tests/env/node/run.sh --check; then
    fail "No test ran. To leave the pods out: make test SHARDS=\"$(xargs <<<"${selected[*]/pods/}")\""
  fi

  start_job make -j1 "${downloads[@]}"
  local downloading=$!
  make -j1 rust-tools "${builds[@]}" || fail "No test ran, because a build failed."
  for binary in $(for shard in "${selected[@]}"; do binary_of "$shard"; done | sort -u); do build_tests "$binary"; done
  wait "$downloading" || fail "No test ran, because the test environment is incomplete."
}

# Links the binary into the logs, where it stays the same if Cargo builds a new one during the run. Optimizing the simulation
# takes longer than a few seeds do, so only its long shards get that.
build_tests() { # BINARY
  local built options=()
  if [ "$1" = simulation ] && [ -z "${T:-}" ] && { contains seeds "${selected[@]}" || contains busy "${selected[@]}"; }; then
    options=(--config tests/simulation/optimized.toml)
  fi
  built=$(cargo test "${options[@]}" --test "$1" --no-run --message-format=json-render-diagnostics |
    sed -n 's|.*"kind":\["test"\].*/main.rs".*"executable":"\([^"]*\)".*|\1|p')
  [ "$built" -ef "$logs/$1.bin" ] || ln -f "$built" "$logs/$1.bin"
  assign_tests "$1"
}

# Writes each shard's tests to SHARD.tests. `make bench` and `make test-image` run the ones that are left out.
assign_tests() { # BINARY
  "$logs/$1.bin" --list | sed -n 's/: test$//p' | grep -vE '^(bench|install::image)::' | awk -v logs="$logs" -v binary="$1" '
    function complain(text) { print "tests/shards.txt: " text >"/dev/stderr"; status = 1 }
    BEGIN { prefix = binary == "simulation" ? "simulation::" : "" }
    NR == FNR {
      if (/^\[/) shard = substr($1, 2, length($1) - 2)
      else if (NF && !/^#/ && /^simulation::/ == (prefix != "")) { patterns[++count] = $1; shards[count] = shard }
      next
    }
    {
      name = prefix $0
      for (i = 1; i <= count && name !~ "^" patterns[i]; i++) {}
      if (i > count) complain("add " name " to a shard")
      else { used[i] = 1; if (ENVIRON["T"] == "" || index(name, ENVIRON["T"])) print >(logs "/" shards[i] ".tests") }
    }
    END {
      for (i = 1; i <= count; i++) if (!used[i]) complain(patterns[i] " selects no test")
      exit status
    }' tests/shards.txt -
}

select_shards_of_tests() {
  local lists
  make rust-tools
  if [[ $T = simulation::* ]]; then build_tests simulation; else build_tests redrive; fi
  mapfile -t lists < <(find "$logs" -name '*.tests' -printf '%f\n')
  [ ${#lists[@]} -gt 0 ] || fail "No test has \"$T\" in its name. For the simulation, begin with simulation::. For a unit test, run: cargo test --lib $T"
  select_shards "${lists[@]%.tests}"
  others=()
}

run_tests() { # SHARD
  local names=() status=0
  if [ -e "$logs/$1.tests" ]; then mapfile -t names <"$logs/$1.tests"; fi
  local tests=(env RUSTC_BOOTSTRAP=1 "$logs/$(binary_of "$1").bin" "${timed[@]}" --include-ignored --exact "${names[@]}")
  case $1 in
    unit)
      "${timed_unit_tests[@]}" --tests -- "${timed[@]}" || status=$?
      "${unit_tests[@]}" --doc && return "$status"
      ;;
    jq) "${timed_unit_tests[@]}" --lib -- "${timed[@]}" --ignored ;;
    few-seeds | seeds | busy) nice -n 19 "${tests[@]}" ;;
    pace) "${tests[@]}" --test-threads=2 ;;
    pods) tests/env/node/run.sh "$target/debug" "${tests[@]}" --test-threads=1 ;;
    gitops) tests/env/gitops/isolate.sh "${tests[@]}" --test-threads="$threads" ;;
    memory) REDRIVE_OPERATOR=$target/debug/redrive-jemalloc "${tests[@]}" ;;
    oldest-kubernetes) make test-version KUBERNETES="$(sed -n 's/^kubeVersion: ">=\([0-9]*\.[0-9]*\).*/\1/p' charts/redrive/Chart.yaml)" ;;
    *) "${tests[@]}" --test-threads="$threads" ;;
  esac
}

# Writes the verdict, the tests that passed and failed, and the seconds to SHARD.result, and each test's seconds to SHARD.times.
run_shard() { # SHARD
  local start=$SECONDS verdict=ok passed failed
  run_tests "$1" 2>&1 | tee "$logs/$1.log" | sed -u "s/^/[$1] /" || verdict=FAILED

  read -r passed failed < <(awk '/^test result:/ { passed += $4; failed += $6 } END { print passed + 0, failed + 0 }' "$logs/$1.log")
  if ((passed + failed == 0)) || { [ -e "$logs/$1.tests" ] && ((passed + failed != $(wc -l <"$logs/$1.tests"))); }; then
    verdict=INCOMPLETE
  fi
  echo "$verdict $passed $failed $((SECONDS - start))" >"$logs/$1.result"
  sed -n 's/^test \(.*\) \.\.\. .* <\([0-9.]*\)s>$/\2 \1/p' "$logs/$1.log" | sort -rn >"$logs/$1.times"

  # Tests read the chart and the docs as they run, so a pass says nothing if a file changed meanwhile.
  if [ -z "$code" ]; then return; fi
  if [ "$verdict" != ok ]; then
    rm -f "$passes/$code/$1"
  elif [ "$(fingerprint)" = "$code" ]; then
    install -D -m 644 "$logs/$1.result" "$passes/$code/$1"
  fi
}

# Shards that need no servers start at once, and use the CPU time that the others leave. A simulation has its own clock, so
# it can wait, whereas it would starve a real operator. The live services of `pace` and the controllers of Flux and Argo CD
# need the cores to themselves, so `pace` runs first and `gitops` last.
run_shards() {
  local shard with_servers=()
  for shard in "${selected[@]}"; do
    if contains "$shard" unit jq few-seeds seeds busy; then run_shard "$shard" & else with_servers+=("$shard"); fi
  done
  (
    if contains pace "${with_servers[@]}"; then run_shard pace; fi
    for shard in "${with_servers[@]}"; do
      if contains "$shard" pace gitops; then continue; fi
      while [ "$(jobs -pr | wc -l)" -ge "$shards_at_once" ]; do wait -n; done
      run_shard "$shard" &
    done
    wait
    if contains gitops "${with_servers[@]}"; then run_shard gitops; fi
  )
  wait
}

summarize() {
  local shard verdict passed failed seconds all_passed=0 all_failed=0 status=0 row='%-18s %-10s %6s %6s %8s\n'
  echo
  for shard in "${selected[@]}"; do
    if ! grep -qs '^ok' "$logs/$shard.result"; then sed -n '/^thread .* panicked at /{N;p}' "$logs/$shard.log" | cut -c 1-400; fi
  done
  # shellcheck disable=SC2059 # Both calls share the format.
  {
    printf "$row" SHARD RESULT PASSED FAILED SECONDS
    for shard in "${selected[@]}"; do
      read -r verdict passed failed seconds <"$logs/$shard.result"
      printf "$row" "$shard" "$verdict" "$passed" "$failed" "$seconds"
      all_passed=$((all_passed + passed)) all_failed=$((all_failed + failed))
      [ "$verdict" = ok ] || status=1
    done
  }
  if [ ${#skipped[@]} -gt 0 ]; then echo "Passed before on the same code: ${skipped[*]}"; fi
  if [ ${#others[@]} -gt 0 ]; then echo "Left to make test-all: ${others[*]}"; fi
  echo "Took $SECONDS s. The logs and each test's time are in ${logs#"$PWD/"}."
  echo "$all_passed passed, $all_failed failed"
  return "$status"
}

# Background jobs ignore Ctrl-C, so each gets a process group that is stopped on exit. A shard's servers exit with its tests.
start_job() { # COMMAND...
  set -m
  { set +m; "$@"; } </dev/null 9<&- &
  set +m
}

stop_jobs() {
  local job
  for job in $(jobs -pr); do kill -- "-$job"; done
}

select_shards "$@"
# Only whole shards in a clone count as a pass.
code='' skipped=()
if [ -z "${T:-}" ] && [ -e .git ] && command -v git >/dev/null; then code=$(fingerprint); fi
if [ -n "$code" ] && contains all "$@"; then skip_passed; fi
mkdir -p "$logs"
exec 9<"$logs"
flock --nonblock 9 || fail "Another test run is using $logs. Wait for it to finish."
rm -f "$logs"/*
trap stop_jobs EXIT
trap 'exit 130' INT TERM
if [ -n "${T:-}" ]; then select_shards_of_tests; fi
set_up
start_job run_shards
wait $!
summarize
