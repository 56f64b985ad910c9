#!/usr/bin/env bash
# build.sh OUT: downloads Apicurio Registry and its serializers, and compiles the program that calls them, into the folder OUT:
#   server/           the registry, which starts with java -jar server/registry.jar
#   libs/             the dependencies in pom.xml
#   serializer.jar    Serializer.java
# Skips steps whose inputs are unchanged. The download is 150 MB.
set -euo pipefail
out=$(mkdir -p "${1:?build.sh OUT}" && cd "$1" && pwd)
cd "$(dirname "$0")"

version=2.3.1.Final
sha256=be3a1b4358cf0e4a1b11a8a4dca04ea9c25f575fb70a9fc93d3f2df0f8fbbfd8

../require.sh java javac

sums() { cat "$@" | cksum; }
fresh() { [ "$(cat "$out/$1.stamp" 2>/dev/null)" = "$2" ]; }
stamp() { echo "$2" >"$out/$1.stamp"; }
maven() { ../require.sh mvn && mvn -q -B -Dstyle.color=never "$@"; }

if ! fresh server "$sha256"; then
  echo "Downloading Apicurio Registry $version from Maven Central"
  rm -rf "$out/server" "$out/server.stamp"
  maven dependency:copy -Dartifact="io.apicurio:apicurio-registry-app:$version:tar.gz:all" -DoutputDirectory="$out/server"
  archive=$out/server/apicurio-registry-app-$version-all.tar.gz
  sha256sum --check --quiet <<<"$sha256  $archive"
  tar -xzf "$archive" -C "$out/server"
  rm "$archive"
  mv "$out/server/apicurio-registry-app-$version-runner.jar" "$out/server/registry.jar"
  stamp server "$sha256"
fi

libs=$(sums pom.xml)
if ! fresh libs "$libs"; then
  rm -rf "$out/libs"
  maven dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$out/libs"
  stamp libs "$libs"
fi

program="$libs $(sums Serializer.java) $(javac -version 2>&1)"
if ! fresh program "$program"; then
  rm -rf "$out/classes" "$out/serializer.jar"
  javac -Xlint:all,-processing,-classfile,-path -Werror --release 25 -cp "$out/libs/*" -d "$out/classes" Serializer.java
  jar --create --file "$out/serializer.jar" -C "$out/classes" .
  rm -rf "$out/classes"
  stamp program "$program"
fi
