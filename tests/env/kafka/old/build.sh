#!/usr/bin/env bash
# build.sh OUT: downloads older versions of Kafka into OUT/VERSION. tests/support/kafka.rs says why. Broker.java runs on all.
set -euo pipefail
out=$(mkdir -p "${1:?build.sh OUT}" && cd "$1" && pwd)
cd "$(dirname "$0")"
# shellcheck source=tests/env/stamps.sh
. ../../stamps.sh

for version in 3.5.2 3.6.2 3.7.2 4.2.2; do
  sed "s/KAFKA_VERSION/$version/" pom.xml >"$out/pom.xml"
  copy_dependencies "$out/pom.xml" "$version"
done
