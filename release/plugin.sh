#!/usr/bin/env bash
# plugin.sh PROGRAMS FOLDER: packages the plugin in the folder PROGRAMS, which was built for this platform.
set -euo pipefail
# shellcheck source=release/common.sh
. "$(dirname "$0")/common.sh"
[ $# = 2 ] || fail "usage: $0 PROGRAMS FOLDER"
program=kubectl-redrive
if [ "$os" = windows ]; then program+=.exe; fi

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
cp "$1/$program" "$repo/LICENSE" "$stage"
"$1/$program" completion >"$stage/kubectl_complete-redrive"
chmod 755 "$stage"/kubectl*
mkdir -p "$2"
pack "$stage" "$program" kubectl_complete-redrive LICENSE | gzip -n >"$2/kubectl-redrive_v${version}_${os}_$arch.tar.gz"
