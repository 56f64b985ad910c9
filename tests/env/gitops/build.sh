#!/usr/bin/env bash
# Builds the checker into the cache, unless it is up to date. Downloads Go from conda-forge if it is not installed.
set -euo pipefail
out=${REDRIVE_CACHE:-$(dirname "$0")/../../../.cache}/gitops
out=$(mkdir -p "$out" && cd "$out" && pwd)
cd "$(dirname "$0")"
sources=$(cat ./*.go go.mod go.sum | cksum)
if [ -x "$out/checker" ] && grep -qsxF "$sources" "$out/sources"; then exit; fi
PATH=$PATH:$out/go/bin
if ! command -v go >/dev/null; then
  command -v micromamba >/dev/null || { echo "The GitOps tests need Go 1.26 or newer, or micromamba to download it." >&2; exit 1; }
  micromamba create -q -y -p "$out/go" --override-channels -c conda-forge 'go-nocgo>=1.26'
fi
CGO_ENABLED=0 nice go build -trimpath -buildvcs=false -ldflags '-s -w' -o "$out/checker" .
echo "$sources" >"$out/sources"
