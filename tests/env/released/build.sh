#!/usr/bin/env bash
# build.sh OUT: the released operator as OUT/redrive, built once from its commit, without optimisation.
set -euo pipefail
out=$(mkdir -p "${1:?build.sh OUT}" && cd "$1" && pwd)
cd "$(dirname "$0")/../../.."
commit=$(cat tests/env/released/commit)
[ "$(cat "$out/commit" 2>/dev/null)" != "$commit" ] || exit 0

echo "Building the released operator. This takes some minutes, once."
mkdir -p "$out/source"
git archive "$commit" | tar -x -C "$out/source" ||
  { echo "The released commit is not in this clone: git fetch --unshallow" >&2; exit 1; }
cd "$out/source"
# OUT may lie within today's workspace.
echo '[workspace]' >>Cargo.toml
CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false cargo build --quiet --locked --bin redrive --target-dir target
install -s target/debug/redrive "$out/redrive"
rm -rf "$out/source"
echo "$commit" >"$out/commit"
