#!/usr/bin/env bash
# require.sh TOOL...: fails if any tool is missing on this machine, and says how to install it.
set -euo pipefail

how_to_install() {
  case $1 in
    cargo) echo "Install Rust 1.100 or newer: https://rustup.rs" ;;
    cargo-fmt) echo "Run: rustup component add rustfmt" ;;
    cargo-clippy) echo "Run: rustup component add clippy" ;;
    cargo-deny) echo "Run: cargo install cargo-deny --locked" ;;
    cargo-auditable) echo "Run: cargo install cargo-auditable --locked" ;;
    jmx-exporter) echo "It comes from Maven Central, which needs Maven" ;;
    go) echo "Install Go 1.27 or newer: https://go.dev/dl" ;;
    kubernetes) echo "Install micromamba, which downloads Kubernetes (https://mamba.readthedocs.io), or Go 1.27, which builds it in 15 minutes (https://go.dev/dl)" ;;
    kube-*) echo "Put it on the PATH (https://kubernetes.io/releases/download), or install micromamba, which downloads it (https://mamba.readthedocs.io)" ;;
    helm) echo "Install Helm: https://helm.sh/docs/intro/install" ;;
    java | javac) echo "Install a JDK, 25 or newer: https://adoptium.net" ;;
    mvn) echo "Install Maven 3.10 or newer: https://maven.apache.org" ;;
    cc | c++ | make) echo "Install a C and C++ compiler and make: apt-get install build-essential" ;;
    ip | unshare) echo "Run: apt-get install iproute2 util-linux" ;;
    promtool) echo "Install Prometheus, which includes it: https://prometheus.io/download" ;;
    argocd | redis-server | jq | prometheus | nginx | shellcheck | node | npm | actionlint | syft | crane | cosign) echo "Install it, or micromamba, which downloads it: https://mamba.readthedocs.io" ;;
    confluent-kafka | moto | ruff) echo "It comes from PyPI, which needs Python 3.14 with its venv module, or micromamba" ;;
    chromium) echo "Install Chromium, or set CHROMIUM to the path of Chrome or Chromium" ;;
    *) echo "Install it with your package manager" ;;
  esac
}

is_installed() {
  case $1 in
    # cluster/programs.sh can use any of these.
    kubernetes) [ -x "${KUBEBUILDER_ASSETS:-}/kube-apiserver" ] || command -v kube-apiserver micromamba mamba conda go ;;
    *) command -v "$1" ;;
  esac
} >/dev/null

java_is_old() {
  local version
  version=$(java -version 2>&1 | sed -n '1s/.*version "\([0-9]*\).*/\1/p')
  [ "${version:-0}" -lt 25 ]
}

missing=0
for tool; do
  if ! is_installed "$tool"; then
    echo "$tool is missing. $(how_to_install "$tool")" >&2
    missing=1
  elif [ "$tool" = java ] && java_is_old; then
    echo "java is too old. $(how_to_install java)" >&2
    missing=1
  fi
done
exit "$missing"
