#!/usr/bin/env bash
# run.sh SHARD...: sets up and runs these shards of shards.txt, or `all` of them. Fails unless each of their tests ran and passed.
# With T set, it runs only the end-to-end tests whose names contain that text, and sets up only what their shards need.
set -euo pipefail
cd "$(dirname "$0")/.."
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
logs=$target/test-logs
# A link to the test binary, which stays the same if Cargo builds a new one during the run.
harness=$logs/harness
unit_tests=(nice cargo test --no-fail-fast)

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

# A full run is optimized, because its simulations are bound by the CPU. The unit tests keep the ordinary build, because they take
# far longer to optimize than to run.
optimize() {
  unit_tests=(env -u CARGO_PROFILE_DEV_OPT_LEVEL -u CARGO_PROFILE_DEV_INCREMENTAL CARGO_TARGET_DIR="$target" "${unit_tests[@]}")
  target=$target/optimized
  export CARGO_TARGET_DIR=$target CARGO_PROFILE_DEV_OPT_LEVEL=1 CARGO_PROFILE_DEV_INCREMENTAL=false
}

# Downloads run beside the builds. The builds take turns, because each uses every core.
set_up() {
  local shard need downloads=(rust-tools) builds=()
  for need in $(for shard in "${selected[@]}"; do sed -n "s/^\[$shard\]//p" tests/shards.txt; done | xargs -n 1 | sort -u); do
    if contains "$need" released jemalloc-operator; then builds+=("$need"); else downloads+=("$need"); fi
  done
  if contains pods "${selected[@]}" && ! tests/env/node/run.sh --check; then
    fail "No test ran. To leave the pods out: make test SHARDS=\"$(xargs <<<"${selected[*]/pods/}")\""
  fi

  start_job make -j1 "${downloads[@]}"
  local downloading=$!
  make -j1 rust-tools "${builds[@]}" || fail "No test ran, because a build failed."
  build_tests
  wait "$downloading" || fail "No test ran, because the test environment is incomplete."
}

build_tests() {
  local built
  built=$(cargo test --test redrive --no-run --message-format=json-render-diagnostics |
    sed -n 's|.*/tests/main.rs".*"executable":"\([^"]*\)".*|\1|p')
  [ "$built" -ef "$harness" ] || ln -f "$built" "$harness"
}

# Writes each shard's tests to SHARD.tests. `make bench` and `make test-image` run the ones that are left out.
assign_tests() {
  "$harness" --list | sed -n 's/: test$//p' | grep -vE '^(bench|install::image)::' | awk -v logs="$logs" '
    function complain(text) { print "tests/shards.txt: " text >"/dev/stderr"; status = 1 }
    NR == FNR {
      if (/^\[/) shard = substr($1, 2, length($1) - 2)
      else if (NF && !/^#/) { patterns[++count] = $1; shards[count] = shard }
      next
    }
    {
      for (i = 1; i <= count && $0 !~ "^" patterns[i]; i++) {}
      if (i > count) complain("add " $0 " to a shard")
      else { used[i] = 1; if (ENVIRON["T"] == "" || index($0, ENVIRON["T"])) print >(logs "/" shards[i] ".tests") }
    }
    END {
      for (i = 1; i <= count; i++) if (!used[i]) complain(patterns[i] " selects no test")
      exit status
    }' tests/shards.txt -
}

select_shards_of_tests() {
  local lists
  make rust-tools
  build_tests
  assign_tests
  mapfile -t lists < <(find "$logs" -name '*.tests' -printf '%f\n')
  [ ${#lists[@]} -gt 0 ] || fail "No end-to-end test has \"$T\" in its name. For a unit test, run: cargo test --lib $T"
  select_shards "${lists[@]%.tests}"
  others=()
}

run_tests() { # SHARD
  local names=()
  if [ -e "$logs/$1.tests" ]; then mapfile -t names <"$logs/$1.tests"; fi
  local tests=("$harness" --include-ignored --exact "${names[@]}")
  case $1 in
    unit) "${unit_tests[@]}" ;;
    jq) "${unit_tests[@]}" --lib -- --ignored ;;
    seeds | busy) nice -n 19 "${tests[@]}" ;;
    pace) "${tests[@]}" --test-threads=2 ;;
    pods) tests/env/node/run.sh "$target/debug" "${tests[@]}" --test-threads=1 ;;
    gitops) tests/env/gitops/isolate.sh "${tests[@]}" --test-threads="$threads" ;;
    memory) REDRIVE_OPERATOR=$target/debug/redrive-jemalloc "${tests[@]}" ;;
    oldest-kubernetes) make test-version KUBERNETES="$(sed -n 's/^kubeVersion: ">=\([0-9]*\.[0-9]*\).*/\1/p' charts/redrive/Chart.yaml)" ;;
    *) "${tests[@]}" --test-threads="$threads" ;;
  esac
}

# Writes the verdict, the tests that passed and failed, and the seconds to SHARD.result.
run_shard() { # SHARD
  local start=$SECONDS verdict=ok passed failed
  run_tests "$1" 2>&1 | tee "$logs/$1.log" | sed -u "s/^/[$1] /" || verdict=FAILED

  read -r passed failed < <(awk '/^test result:/ { passed += $4; failed += $6 } END { print passed + 0, failed + 0 }' "$logs/$1.log")
  if ((passed + failed == 0)) || { [ -e "$logs/$1.tests" ] && ((passed + failed != $(wc -l <"$logs/$1.tests"))); }; then
    verdict=INCOMPLETE
  fi
  echo "$verdict $passed $failed $((SECONDS - start))" >"$logs/$1.result"
}

# Shards that need no servers start at once, and use the CPU time that the others leave. A simulation has its own clock, so
# it can wait, whereas it would starve a real operator. The live services of `pace` and the controllers of Flux and Argo CD
# need the cores to themselves, so `pace` runs first and `gitops` last.
run_shards() {
  local shard with_servers=()
  for shard in "${selected[@]}"; do
    if contains "$shard" unit jq seeds busy; then run_shard "$shard" & else with_servers+=("$shard"); fi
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
  if [ ${#others[@]} -gt 0 ]; then echo "Left to make test-all: ${others[*]}"; fi
  echo "Took $SECONDS s. The logs are in ${logs#"$PWD/"}."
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
if contains all "$@"; then optimize; fi
mkdir -p "$logs"
exec 9<"$logs"
flock --nonblock 9 || fail "Another test run is using $logs. Wait for it to finish."
rm -f "$logs"/*
trap stop_jobs EXIT
trap 'exit 130' INT TERM
if [ -n "${T:-}" ]; then select_shards_of_tests; fi
set_up
assign_tests
start_job run_shards
wait $!
summarize
