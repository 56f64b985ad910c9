#!/usr/bin/env bash
# build.sh OUT: builds the released operator and plugin into OUT, from the commit in the file `commit`.
set -euo pipefail
out=$(mkdir -p "${1:?build.sh OUT}" && cd "$1" && pwd)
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

# It has other versions of most dependencies, so there is no point in sharing a target directory. Few tests run these binaries,
# so even a full run does not optimize them.
CARGO_PROFILE_DEV_OPT_LEVEL=0 CARGO_INCREMENTAL=0 cargo build --quiet --locked --manifest-path "$source/Cargo.toml" \
  --target-dir "$source/target" --workspace --bins
install "$source"/target/debug/{redrive,kubectl-redrive} "$out/"
echo "$commit" >"$out/commit"
