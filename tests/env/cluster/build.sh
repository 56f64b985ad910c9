#!/usr/bin/env bash
# build.sh OUT: builds etcd, kube-apiserver, kube-controller-manager, kubectl and Helm from Go modules, as one binary with a link for each.
# The first build takes about 15 CPU minutes. Go's build cache makes later ones take seconds.
set -euo pipefail
out=$(mkdir -p "${1:?build.sh OUT}" && cd "$1" && pwd)
cd "$(dirname "$0")"
version() { go list -m -f '{{.Version}}' "$1"; }
kubernetes=$(version k8s.io/kubernetes); helm=$(version helm.sh/helm/v4)
IFS=. read -r major minor _ <<<"${kubernetes#v}"
# Without these linker flags the API server reports v0.0.0, which fails a chart's kubeVersion check.
stamp="-s -w -X helm.sh/helm/v4/internal/version.version=$helm"
for package in k8s.io/component-base/version k8s.io/client-go/pkg/version; do
  stamp+=" -X $package.gitVersion=$kubernetes -X $package.gitMajor=$major -X $package.gitMinor=$minor"
done
CGO_ENABLED=0 go build -trimpath -ldflags "$stamp" -o "$out/kubernetes" .
for program in etcd kube-apiserver kube-controller-manager kubectl helm; do
  ln -sf kubernetes "$out/$program"
done
