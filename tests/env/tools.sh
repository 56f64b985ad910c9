#!/usr/bin/env bash
# tools.sh TOOL...: names those that are missing on this machine, with how to get them, and then fails.
set -euo pipefail

how_to_get() {
  case $1 in
    cargo) echo "Rust 1.90 or newer: https://rustup.rs" ;;
    cargo-fmt) echo "rustup component add rustfmt" ;;
    cargo-clippy) echo "rustup component add clippy" ;;
    cargo-deny) echo "it: cargo install cargo-deny --locked" ;;
    syft) echo "Syft: https://github.com/anchore/syft" ;;
    go) echo "Go 1.26 or newer: https://go.dev/dl" ;;
    kubernetes) echo "micromamba, which gets Kubernetes ready-made (https://mamba.readthedocs.io), or Go 1.26, which builds it in 15 minutes (https://go.dev/dl)" ;;
    kube-*) echo "it on the PATH from https://kubernetes.io/releases/download, or micromamba, which gets it: https://mamba.readthedocs.io" ;;
    helm) echo "Helm: https://helm.sh/docs/intro/install" ;;
    java | javac) echo "a JDK, 17 or newer: https://adoptium.net, apt-get install openjdk-17-jdk-headless" ;;
    mvn) echo "Maven: https://maven.apache.org, apt-get install maven" ;;
    cc | c++ | make) echo "a C and C++ compiler with make: apt-get install build-essential" ;;
    prometheus | promtool) echo "Prometheus: apt-get install prometheus" ;;
    nginx) echo "nginx: apt-get install nginx-light" ;;
    chromium) echo "Chromium: apt-get install chromium, or name yours in CHROMIUM" ;;
    node | npm) echo "Node.js with npm: https://nodejs.org" ;;
    *) echo "install $1" ;;
  esac
}

there() {
  case $1 in
    # In any of the ways of tests/env/cluster/programs.sh.
    kubernetes) [ -x "${KUBEBUILDER_ASSETS:-}/kube-apiserver" ] || command -v kube-apiserver micromamba mamba conda go ;;
    *) command -v "$1" ;;
  esac
} >/dev/null

java_is_old() {
  local version
  version=$(java -version 2>&1 | sed -n '1s/.*version "\([0-9]*\).*/\1/p')
  [ "${version:-0}" -lt 17 ]
}

missing=0
for tool; do
  if ! there "$tool"; then
    echo "$tool is missing. Get $(how_to_get "$tool")" >&2
    missing=1
  elif [ "$tool" = java ] && java_is_old; then
    echo "java is too old. Get $(how_to_get java)" >&2
    missing=1
  fi
done
exit "$missing"
