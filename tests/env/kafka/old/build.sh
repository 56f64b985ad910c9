#!/usr/bin/env bash
# build.sh OUT: downloads the oldest Kafka version that a ConsumerGroupDLQ supports into OUT/libs. Broker.java runs on it unchanged.
set -euo pipefail
out=$(mkdir -p "${1:?build.sh OUT}" && cd "$1" && pwd)
cd "$(dirname "$0")"
# shellcheck source=tests/env/stamps.sh
. ../../stamps.sh

copy_dependencies pom.xml libs
