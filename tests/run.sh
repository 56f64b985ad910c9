#!/usr/bin/env bash
# Runs every test once. Those of the whole go in parts, each with a broker and an API server of its own: with the topics and groups
# of hundreds of tests, these become too slow on two cores for the tests that are about time-outs.
set -uo pipefail
failed=0
skipped=()
for part in "simulation::" "plugin:: query:: dashboard::" "replay_c replay_f" "replay_" "dlq:: kafka_"; do
  read -ra names <<<"$part"
  cargo test --workspace --tests --no-fail-fast -- "${names[@]}" "${skipped[@]}" || failed=1
  for name in "${names[@]}"; do skipped+=(--skip "$name"); done
done
cargo test --workspace --no-fail-fast -- "${skipped[@]}" || failed=1
exit "$failed"
