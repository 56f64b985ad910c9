#!/usr/bin/env bash
# Gets what drives the browser in the dashboard's tests. Chromium and nginx are the machine's own.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
folder=${REDRIVE_CACHE:-$here/../../../.cache}/browser

PATH=$PATH:/usr/sbin "$here/../tools.sh" node npm nginx "${CHROMIUM:-chromium}"
cmp -s "$here/package.json" "$folder/installed.json" && exit
mkdir -p "$folder"
cp "$here/package.json" "$folder"
npm install --prefix "$folder" --ignore-scripts --no-audit --no-fund
cp "$here/package.json" "$folder/installed.json"
