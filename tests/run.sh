#!/usr/bin/env bash
# Runs every test once. Those of the whole go in parts, each with a broker and an API server of its own: with the topics and groups
# of hundreds of tests, these become too slow on two cores for the tests that are about time-outs.
set -uo pipefail
failed=0
# The seeds take a third of the time with our own crates optimised. That is not in Cargo.toml, as every edit would wait for it.
seeds=simulation::every_history
cargo test --config=profile.test.package.redrive{,-api,-kafka,-ledger}.opt-level=1 --workspace --test redrive -- $seeds || failed=1
skipped=(--skip "$seeds")
for part in "simulation::" "plugin:: query:: dashboard::" "replay::c replay::f" "replay::" "queue:: kafka::"; do
  read -ra names <<<"$part"
  cargo test --workspace --tests --no-fail-fast -- "${names[@]}" "${skipped[@]}" || failed=1
  for name in "${names[@]}"; do skipped+=(--skip "$name"); done
done
cargo test --workspace --no-fail-fast -- "${skipped[@]}" || failed=1
exit "$failed"
