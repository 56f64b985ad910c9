#!/usr/bin/env bash
# Puts Flux's controllers, a Git server, and the manifests of Flux and Argo CD into the cache, unless they are up to date.
# Downloads Go from conda-forge if it is not installed. The first build takes about seven minutes on two cores.
set -euo pipefail
out=${REDRIVE_CACHE:-$(dirname "$0")/../../../.cache}/gitops
out=$(mkdir -p "$out" && cd "$out" && pwd)
cd "$(dirname "$0")"
argocd=$("$out/../tools/bin/argocd" version --client --short | grep -oE 'v[0-9]+\.[0-9]+\.[0-9]+')
sources=$({ cat ./*.go go.mod go.sum build.sh; echo "$argocd"; } | cksum)
if grep -qsxF "$sources" "$out/sources"; then exit; fi

PATH=$PATH:$out/go/bin
if ! command -v go >/dev/null; then
  command -v micromamba >/dev/null || { echo "The GitOps tests need Go, or micromamba to download it." >&2; exit 1; }
  micromamba create -q -y -p "$out/go" --override-channels -c conda-forge 'go-nocgo>=1.26'
fi
# Flux needs Go 1.27, which an older Go downloads as a module.
export GOTOOLCHAIN=go1.27.5 CGO_ENABLED=0

# The controllers mostly wait, so optimizing them would only lengthen the build.
build=(nice go build -trimpath -buildvcs=false -gcflags='all=-N -l' -ldflags '-s -w')
"${build[@]}" -o "$out/" tool
"${build[@]}" -o "$out/git-server" .

for controller in source kustomize helm; do
  cat "$(go list -m -f '{{.Dir}}' "github.com/fluxcd/$controller-controller")"/config/crd/bases/*.yaml
done >"$out/flux.yaml"
# Argo CD's package has no manifests, but its Go module does.
module=$(cd "$out" && go mod download -json "github.com/argoproj/argo-cd/v3@$argocd" | sed -n 's/.*"Dir": "\(.*\)".*/\1/p')
cat "$module/manifests/install.yaml" >"$out/argocd.yaml"
echo "$sources" >"$out/sources"
