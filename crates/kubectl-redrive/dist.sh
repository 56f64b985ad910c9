#!/usr/bin/env bash
# Packages a plugin binary built for this platform: dist.sh PROGRAM FOLDER
# Writes the archive to FOLDER, along with redrive.yaml, a krew manifest that lists every archive of this version there.
# DIST_URL is the URL that will serve the archives. It defaults to the release page of the repository in Cargo.toml.
set -euo pipefail
[ $# = 2 ] || { echo "usage: $0 PROGRAM FOLDER" >&2; exit 1; }
program=$1 folder=$2
repo=$(cd "$(dirname "$0")/../.." && pwd)
home=$(sed -n 's/^repository = "\(.*\)"/\1/p' "$repo/Cargo.toml")
version=v$("$program" --version | cut -d' ' -f2)
url=${DIST_URL:-$home/releases/download/$version}
platform=$(uname -sm | tr 'A-Z ' 'a-z_' | sed 's/x86_64/amd64/; s/aarch64/arm64/')

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
strip -o "$stage/kubectl-redrive" "$program"
"$program" completion >"$stage/kubectl_complete-redrive"
chmod 755 "$stage"/kubectl*
cp "$repo/LICENSE" "$stage"
mkdir -p "$folder"
cd "$folder"
tar -C "$stage" --owner=0 --group=0 --numeric-owner --mtime="@${SOURCE_DATE_EPOCH:-0}" --mode=go=rX -cf - kubectl-redrive kubectl_complete-redrive LICENSE |
  gzip -n >"kubectl-redrive_${version}_$platform.tar.gz"

cat >redrive.yaml <<END
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: redrive
spec:
  version: $version
  homepage: $home
  shortDescription: Inspect and replay Kafka dead-letter queues
  description: |
    Shows the dead letters of Kafka share groups and replays them step by step.
    Requires the Redrive operator in the cluster.
  platforms:
END
for archive in "kubectl-redrive_${version}_"*.tar.gz; do
  IFS=_ read -r _ _ os arch <<<"${archive%.tar.gz}"
  cat >>redrive.yaml <<END
  - selector:
      matchLabels: {os: $os, arch: $arch}
    uri: $url/$archive
    sha256: $(openssl dgst -sha256 -r "$archive" | cut -d' ' -f1)
    bin: kubectl-redrive
END
  echo "$folder/$archive"
done
echo "$folder/redrive.yaml"
