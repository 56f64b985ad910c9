#!/usr/bin/env bash
# build.sh PROGRAMS FOLDER: fills FOLDER with everything that a user installs, from the binaries in PROGRAMS. It needs helm, kubectl
# and syft on the PATH. common.sh describes the parameters.
set -euo pipefail
# shellcheck source=release/common.sh
. "$(dirname "$0")/common.sh"
[ $# = 2 ] || fail "usage: $0 PROGRAMS FOLDER"
programs=$1 folder=$2
grep -qx "appVersion: $version" "$repo/charts/redrive/Chart.yaml" || fail "Set appVersion in the chart to $version, as in Cargo.toml."
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
mkdir -p "$folder"

package_chart() {
  local chart=$stage/redrive file
  cp -R "$repo/charts/redrive" "$chart"
  for file in values.yaml files/defaults.yaml; do
    sed -e "s|^  repository: \"\"|  repository: $image|" \
      -e "s|^  runbookUrl: \"\"|  runbookUrl: \"${source_url:+$source_url/blob/v$version/docs/monitoring.md}\"|" \
      "$repo/charts/redrive/$file" >"$chart/$file"
  done
  if [ -n "$source_url" ]; then printf 'home: %s\nsources: [%s]\n' "$source_url" "$source_url" >>"$chart/Chart.yaml"; fi
  helm package "$chart" --destination "$folder" >/dev/null
}

package_manifests() {
  cp -R "$repo/crds" "$repo/manifests" "$stage"
  sed -e "s|^  newName: .*|  newName: $image|" -e "s|^  newTag: .*|  newTag: $version|" "$repo/manifests/kustomization.yaml" \
    >"$stage/manifests/kustomization.yaml"
  kubectl kustomize "$stage/manifests" >"$folder/install.yaml"
}

package_image() {
  local name=$folder/redrive_v${version}_linux_$arch
  "$repo/release/image.sh" "$name.oci.tar" "$image:$version" "$programs"/{redrive,kubectl-redrive} <"$repo/Dockerfile"
  SYFT_CHECK_FOR_APP_UPDATE=false syft scan --quiet "oci-archive:$name.oci.tar" --source-name "$image" --source-version "$version" \
    -o "spdx-json=$name.spdx.json"
}

package_chart
package_manifests
package_image
"$repo/release/plugin.sh" "$programs" "$folder"
"$repo/release/index.sh" "$folder"
ls -1 "$folder"
echo "The chart and install.yaml use the image $image:$version."
