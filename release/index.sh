#!/usr/bin/env bash
# index.sh FOLDER: writes redrive.yaml, a krew manifest for the plugin archives in FOLDER, and then SHA256SUMS for all its files.
# DIST_URL is the URL that will serve the archives. It defaults to the release page at SOURCE_URL.
set -euo pipefail
# shellcheck source=release/common.sh
. "$(dirname "$0")/common.sh"
cd "${1:?index.sh FOLDER}"
url=${DIST_URL:-${source_url:+$source_url/releases/download/v$version}}
url=${url%/}

{
  cat <<END
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: redrive
spec:
  version: v$version
  shortDescription: Inspect and replay Kafka dead-letter queues
  description: |
    Shows the dead letters of Kafka share groups and consumer groups, and replays them step by step.
    Requires the Redrive operator in the cluster.
END
  if [ -n "$source_url" ]; then echo "  homepage: $source_url"; fi
  echo "  platforms:"
  for archive in "kubectl-redrive_v${version}_"*.tar.gz; do
    IFS=_ read -r _ _ os arch <<<"${archive%.tar.gz}"
    program=kubectl-redrive
    if [ "$os" = windows ]; then program+=.exe; fi
    cat <<END
  - selector:
      matchLabels: {os: $os, arch: $arch}
    uri: ${url:+$url/}$archive
    sha256: $(sha256 "$archive")
    bin: $program
END
  done
} >redrive.yaml

rm -f SHA256SUMS SHA256SUMS.*
sums=$(LC_ALL=C; for file in *; do echo "$(sha256 "$file")  $file"; done)
echo "$sums" >SHA256SUMS
