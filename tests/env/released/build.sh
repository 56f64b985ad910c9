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
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
source=$(mktemp -d)
trap 'rm -rf "$source"' EXIT
git archive "$commit" | tar -x -C "$source"
sed -i '/^\[profile/,$d' "$source/Cargo.toml"
sed -n '/^\[profile/,$p' Cargo.toml >>"$source/Cargo.toml"

# With the profiles, target directory and flags of `make build`, this reuses the dependencies of that build.
# The `strip` setting also gives the released crates other file names than the current ones, so neither replaces the other.
settings=()
for crate in redrive redrive-api redrive-core redrive-kafka redrive-ledger redrive-payload kubectl-redrive; do
  settings+=(--config "profile.dev.package.$crate.strip=true")
done
CARGO_INCREMENTAL=0 cargo build --quiet --locked --manifest-path "$source/Cargo.toml" --target-dir "$target" "${settings[@]}" \
  --workspace --bins --examples

# The next cargo command links the current binaries back into place.
for binary in redrive kubectl-redrive; do
  install "$target/debug/$binary" "$out/"
  rm "$target/debug/$binary"
done
echo "$commit" >"$out/commit"
