#!/usr/bin/env bash
# programs.sh OUT PROGRAM...: links the programs of a Kubernetes cluster into OUT/bin, together with testcluster, which starts one.
# They come from KUBEBUILDER_ASSETS or the PATH, then from conda-forge, and as a last resort they are built from Go modules.
# REDRIVE_KUBERNETES=1.30 selects that version from conda-forge, and REDRIVE_KUBERNETES=go the build. Fails if a PROGRAM is still missing.
set -euo pipefail
out=$(mkdir -p "${1:?programs.sh OUT PROGRAM...}/bin" && cd "$1" && pwd)
shift
cd "$(dirname "$0")"
wanted=${REDRIVE_KUBERNETES:-}

conda_forge() { # VERSION
  local conda folder=$out/conda-forge-$1
  [ ! -e "$folder/complete" ] || return 0
  conda=$(command -v micromamba mamba conda | head -n 1)
  [ -n "$conda" ] || return 1
  echo "Downloading Kubernetes $1 from conda-forge with $(basename "$conda")"
  rm -rf "$folder"
  "$conda" create -y -q -p "$folder" --override-channels -c conda-forge \
    "kubernetes-server=$1" "kubernetes-client=$1" kubernetes-helm etcd >&2 || return 1
  touch "$folder/complete"
}

go_modules() {
  local sources
  sources=$(cat ./*.go go.* build.sh | cksum)
  [ "$(cat "$out/go/complete" 2>/dev/null)" != "$sources" ] || return 0
  ../require.sh go
  echo "Building Kubernetes from Go modules. The first time this takes about 15 minutes on two cores; with micromamba it takes seconds."
  GOFLAGS=-v ./build.sh "$out/go" 2> >(awk ' \
    /^go: downloading/ { if (++modules % 50 == 0) print "  " modules " modules fetched"; fflush(); next } \
    /^[^ #]+$/ { if (++packages % 100 == 0) print "  " packages " of about 3000 packages compiled"; fflush(); next } \
    { print }' >&2)
  echo "$sources" >"$out/go/complete"
}

# Links only the programs that are still missing.
take_from() { # FOLDER
  local program
  for program in etcd kube-apiserver kube-controller-manager kube-scheduler kube-proxy kubelet kubectl helm; do
    if [ -x "$1/$program" ] && [ ! -x "$out/bin/$program" ]; then ln -sfn "$1/$program" "$out/bin/"; fi
  done
}

missing() {
  local program
  for program; do
    if [ ! -x "$out/bin/$program" ]; then echo "$program"; fi
  done
}

# OUT/bin may be on the PATH, but is no source: it holds only the links that an earlier run made.
if [ -z "$wanted" ] && [ -x "${KUBEBUILDER_ASSETS:-}/kube-apiserver" ]; then
  from=KUBEBUILDER_ASSETS folder=$KUBEBUILDER_ASSETS
elif [ -z "$wanted" ] && command -v etcd >/dev/null && server=$(command -v kube-apiserver) && [ ! "${server%/*}" -ef "$out/bin" ]; then
  from="the PATH" folder=$(dirname "$server")
elif [ "$wanted" != go ] && conda_forge "${wanted:-1.34}"; then
  from=conda-forge folder=$out/conda-forge-${wanted:-1.34}/bin
elif [ -z "$wanted" ] || [ "$wanted" = go ]; then
  go_modules
  from="Go modules" folder=$out/go
else
  echo "Kubernetes $wanted is only available from conda-forge. Install micromamba, mamba or conda." >&2
  exit 1
fi

if [ "$(cat "$out/from" 2>/dev/null)" != "$folder" ]; then
  rm -f "$out"/bin/*
  echo "$folder" >"$out/from"
fi
install -m 755 testcluster "$out/bin/"
take_from "$folder"
version=$("$out/bin/kube-apiserver" --version)
echo "The test cluster is $version from $from"

# The envtest assets include neither the controller manager nor Helm.
IFS=: read -ra path <<<"$PATH"
for folder in "${path[@]}"; do
  [ -z "$(missing "$@")" ] || take_from "$folder"
done
minor=${version#Kubernetes v}
minor=${minor%.*}
if [ -n "$(missing "$@")" ] && conda_forge "$minor"; then take_from "$out/conda-forge-$minor/bin"; fi
mapfile -t missing < <(missing "$@")
../require.sh "${missing[@]}"
