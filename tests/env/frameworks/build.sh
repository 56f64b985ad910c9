#!/usr/bin/env bash
# build.sh OUT [FRAMEWORK...]: builds a small application for each framework (by default, all) into the folder OUT:
#   FRAMEWORK/libs/      the dependencies in FRAMEWORK/pom.xml
#   FRAMEWORK/app.jar    the sources in FRAMEWORK/ and common/, and FRAMEWORK/resources/
# Skips steps whose inputs are unchanged. common/Host.java explains how to run an application.
set -euo pipefail
root=$(mkdir -p "${1:?build.sh OUT [FRAMEWORK...]}" && cd "$1" && pwd)
shift
cd "$(dirname "$0")"
../require.sh java javac
# shellcheck source=tests/env/stamps.sh
. ../stamps.sh

if [ $# = 0 ]; then set -- spring connect streams smallrye; fi
for framework in "$@"; do
  out=$root/$framework
  mkdir -p "$out"
  copy_dependencies "$framework/pom.xml" libs

  mapfile -t inputs < <(find common "$framework" -type f | sort)
  program="$(sums "${inputs[@]}") $(javac -version 2>&1)"
  if fresh program "$program"; then continue; fi
  rm -rf "$out/classes" "$out/app.jar" "$out/program.stamp"
  javac -J-XX:TieredStopAtLevel=1 -proc:none -parameters -Xlint:all,-classfile,-path,-try -Werror --release 25 \
    -cp "$out/libs/*" -d "$out/classes" common/*.java "$framework"/*.java
  if [ -d "$framework/resources" ]; then cp -r "$framework/resources/." "$out/classes"; fi
  jar --create --file "$out/app.jar" -C "$out/classes" .
  rm -rf "$out/classes"
  stamp program "$program"
done
