# Functions that let a build script skip the steps whose inputs are unchanged. Source this file after setting $out.
# shellcheck shell=bash disable=SC2154

sums() { cat "$@" | cksum; }
fresh() { [ "$(cat "$out/$1.stamp" 2>/dev/null)" = "$2" ]; }
stamp() { echo "$2" >"$out/$1.stamp"; }

# copy_dependencies POM FOLDER: fills $out/FOLDER with the jars that POM names.
copy_dependencies() {
  if fresh "$2" "$(sums "$1")"; then return; fi
  "$(dirname "${BASH_SOURCE[0]}")/require.sh" mvn
  rm -rf "${out:?}/$2" "$out/$2.stamp"
  mvn -q -B -Dstyle.color=never -f "$1" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$out/$2"
  stamp "$2" "$(sums "$1")"
}
