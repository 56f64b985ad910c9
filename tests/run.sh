#!/usr/bin/env bash
# Runs every test once and ends with a summary. Tests whose environment is missing are skipped and listed; in CI that is a failure.
#
# End-to-end tests run in shards, each with its own broker and API server. With the topics and groups of hundreds of tests, those get too
# slow on two cores for the tests of timeouts. A shard is a list of folders in tests/; N/M selects one of M parts of a folder.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
cache=${REDRIVE_CACHE:-$PWD/.cache}
shards=("plugin query dashboard compat" "replay:1/2" "replay:2/2" frameworks "queue kafka payload" "api docs install simulation support")

# These tests mostly wait for a broker or a consumer, so more of them run at a time than there are cores.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-7}

work=$(mktemp -d)
trap 'jobs -pr | xargs -r kill; rm -rf "$work"' EXIT
failed=0
run() { "$@" 2>&1 | tee -a "$work/log" || failed=1; }
end_to_end() { cargo test --workspace --test redrive -- "$@"; }

skip_without() { # NAME PATTERN FILE...; skips the tests that match PATTERN unless every FILE is in the cache
  local file
  for file in "${@:3}"; do
    if [ ! -e "$cache/$file" ]; then
      grep -P "$2" "$work/tests" | sed "s/$/ (needs $1)/" >>"$work/skipped"
      sed -i -f <(grep -P "$2" "$work/tests" | sed 's|.*|/^&$/d|') "$work/tests"
      return
    fi
  done
}

tests_in() { # FOLDER[:N/M]
  local part=1/1
  if [[ $1 = *:* ]]; then part=${1#*:}; fi
  grep "^${1%:*}::" "$work/tests" | split --number="r/$part"
}

summarize() {
  awk '
    /^test .* ignored, / { ignored_tests = ignored_tests $0 "\n" }
    lines > 0 && lines-- { causes = causes substr($0, 1, 400) "\n" }
    /^thread .* panicked at / { causes = causes $0 "\n"; lines = 1 }
    /^test result:/ && $4 + $6 + $8 { results = results $0 "\n"; passed += $4; failed += $6; ignored += $8 }
    END { printf "\n%s%s%sall tests: %d passed; %d failed; %d ignored\n", ignored_tests, results, causes, passed, failed, ignored }' "$work/log"
}

end_to_end --list | sed -n 's/: test$//p' >"$work/tests" || exit
unsharded=$(sed 's/::.*//' "$work/tests" | sort -u | grep -vxFf <(tr ' :' '\n' <<<"bench ${shards[*]}"))
if [ -n "$unsharded" ]; then
  echo "tests/run.sh has no shard for: $unsharded" >&2
  exit 1
fi

skip_without Kafka '^(?!simulation::)|^simulation::(conformance|schemas)::' kafka/classpath
skip_without Kubernetes '^(?!simulation::)' cluster/bin/{kube-apiserver,kube-controller-manager,helm}
skip_without Prometheus '^install::alerts::' tools/{bin/prometheus,bin/promtool,jmx-exporter.jar}
skip_without "Node.js, Playwright and Chromium" '^dashboard::' tools/{bin/node,node_modules/complete,bin/chromium}
skip_without confluent-kafka '^replay::librdkafka::|^payload::|^frameworks::(shapes|hosted)::' tools/confluent-kafka/complete
skip_without "Apicurio Registry" '^payload::' registry/serializer.jar
skip_without "Kafka 3.5 and 3.6" '^frameworks::.*kafka_3_' old-kafka/3.{5,6}.2.stamp
skip_without moto '^kafka::connections::cloud::iam' tools/moto/complete
skip_without "Spring Boot" '^frameworks::spring::' frameworks/spring/app.jar
skip_without "Kafka Connect" '^frameworks::connect::' frameworks/connect/app.jar
skip_without "Kafka Streams" '^frameworks::streams::' frameworks/streams/app.jar
skip_without SmallRye '^frameworks::smallrye::' frameworks/smallrye/app.jar
skip_without nginx '^dashboard::.*shared' tools/bin/nginx
skip_without "the GitOps checker" '^install::gitops::' gitops/checker
skip_without "the released version" 'released_plugin' released/commit

# The simulation's seeds are CPU-bound and use simulated time, so they can run on whatever the other tests leave idle.
seeds='^simulation::[a-z_]*$'
mapfile -t names < <(grep "$seeds" "$work/tests")
sed -i "/$seeds/d" "$work/tests"
nice -n 19 cargo test --workspace --test redrive -- --exact "${names[@]}" >"$work/seeds" 2>&1 &
seeds_pid=$!

run cargo test --workspace --no-fail-fast --lib --bins --test usage --test memory
run cargo test --workspace --doc
late=()
for shard in "${shards[@]}"; do
  if [ -n "${REDRIVE_DEADLINE:-}" ] && [ "$EPOCHSECONDS" -ge "$REDRIVE_DEADLINE" ]; then
    late+=("$shard")
    continue
  fi
  mapfile -t names < <(for folder in $shard; do tests_in "$folder"; done)
  if [ ${#names[@]} -gt 0 ]; then run end_to_end --exact "${names[@]}"; fi
done
# The image test needs base images on this machine.
if [ -n "${REDRIVE_BUILD_IMAGE:-}" ]; then run end_to_end install::image:: --ignored; fi
wait "$seeds_pid" || failed=1
run cat "$work/seeds"

summarize
for shard in "${late[@]}"; do echo "NOT RUN, because the deadline of .ci/run had passed: $shard"; done
if [ -s "$work/skipped" ]; then
  printf '\nSKIPPED %d tests, because make test-environment could not get what they need:\n' "$(wc -l <"$work/skipped")"
  sed 's/^/  /' "$work/skipped"
  if [ -n "${CI:-}" ]; then failed=1; fi
fi
exit "$failed"
