#!/usr/bin/env bash
# build.sh OUT: downloads Kafka's jars and compiles the test broker and clients into the folder OUT:
#   libs/                     the dependencies in pom.xml
#   test-kafka.jar            the programs in src/
#   broker.jsa, clients.jsa   class-data archives that halve the startup time, if the JVM supports them
#   classpath                 the value for java -cp, in the order that the archives require
# Skips steps whose inputs are unchanged. Takes a minute with an empty Maven repository, and 15 s after a change in src/.
set -euo pipefail
out=$(mkdir -p "${1:?build.sh OUT}" && cd "$1" && pwd)
cd "$(dirname "$0")"

../require.sh java javac
# shellcheck source=tests/env/stamps.sh
. ../stamps.sh

copy_dependencies pom.xml libs

sources=(src/dev/redrive/test/*.java)
program="$(sums pom.xml) $(sums "${sources[@]}") $(javac -version 2>&1)"
if ! fresh program "$program"; then
  rm -rf "$out/classes" "$out/test-kafka.jar"
  javac -Xlint:all,-processing,-classfile,-try -Werror --release 25 -cp "$out/libs/*" -d "$out/classes" "${sources[@]}"
  jar --create --file "$out/test-kafka.jar" -C "$out/classes" .
  rm -rf "$out/classes"
  stamp program "$program"
fi
cp log4j2.yaml "$out/log4j2.yaml"
printf '%s' "$out/test-kafka.jar" "$(printf ':%s' "$out"/libs/*.jar)" >"$out/classpath"

# An archive is valid for one JVM build and one class path. Java ignores an archive that doesn't match.
archives="$program $(sums archive.sh "$out/classpath") $(java -version 2>&1)"
if ! fresh archives "$archives"; then
  rm -f "$out"/*.jsa
  ./archive.sh "$out" || echo "Could not create the class-data archives, so brokers will start more slowly." >&2
  stamp archives "$archives"
fi
