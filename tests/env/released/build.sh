#!/usr/bin/env bash
# build.sh OUT TARGET: builds the released operator and plugin into OUT, from the commit in the file `commit`.
set -euo pipefail
out=$(mkdir -p "${1:?build.sh OUT TARGET}" && cd "$1" && pwd)
cd "$(dirname "$0")/../../.."
commit=$(cat tests/env/released/commit)
[ "$(cat "$out/commit" 2>/dev/null)" != "$commit" ] || exit 0
rm -f "$out"/{commit,redrive,kubectl-redrive}

if ! git cat-file -e "$commit" 2>/dev/null; then
  echo "The released version is built from Git history, which is missing here. Use a full clone, or run: git fetch --unshallow" >&2
  exit 1
fi
echo "Building the released version. This takes a few minutes, once."
source=$(mktemp -d)
trap 'rm -rf "$source"' EXIT
git archive "$commit" | tar -x -C "$source"

# The intermediate files go to TARGET, so that the dependencies that both versions have are compiled once. Asking for the examples
# selects the same features as the tests do.
CARGO_BUILD_BUILD_DIR=$2 cargo build --quiet --locked --manifest-path "$source/Cargo.toml" --target-dir "$source/target" --bins --examples
install "$source"/target/debug/{redrive,kubectl-redrive} "$out/"
echo "$commit" >"$out/commit"
