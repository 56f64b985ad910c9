#!/usr/bin/env bash
# publish.sh FOLDER: pushes the images in FOLDER under one tag, and the chart next to them. It needs crane and helm on the PATH, logged
# in to the registry. SIGN=1 also signs both, and the checksums, with cosign. common.sh describes the other parameters.
set -euo pipefail
# shellcheck source=release/common.sh
. "$(dirname "$0")/common.sh"
cd "${1:?publish.sh FOLDER}"
grep -q "image: $image:$version\$" install.yaml || fail "$1 was not built for $image:$version. Use the REGISTRY and REPOSITORY of make release."

manifests=()
for archive in "redrive_v${version}_linux_"*.oci.tar; do
  layout=$(mktemp -d)
  tar -C "$layout" -xf "$archive"
  platform=${archive%.oci.tar}
  manifests+=(--manifest "$(crane push "$layout" "$image:$version-${platform##*_}")")
  rm -rf "$layout"
done
index=$(crane index append "${manifests[@]}" --tag "$image:$version")
echo "$index"

# Helm appends the chart's name. A registry on this machine has no TLS.
charts=$image/charts
plain_http=false
if [[ $registry =~ ^(localhost|127\.0\.0\.1)(:|$) ]]; then plain_http=true; fi
helm push "redrive-$version.tgz" "oci://$charts" --plain-http=$plain_http

if [ -n "${SIGN:-}" ]; then
  cosign sign --yes --recursive "$image@${index##*@}"
  cosign sign --yes "$charts/redrive@$(crane digest "$charts/redrive:$version")"
  cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS
fi
