#!/usr/bin/env bash
# shop.sh FOLDER COMMAND...: sends a command to the shop of the demo that runs in FOLDER. Shop.java lists the commands.
set -euo pipefail
if [ $# -lt 2 ] || [ ! -e "$1/shop.in" ]; then
  echo "usage: demo/shop.sh FOLDER COMMAND..., where FOLDER belongs to a running demo (make demo KEEP=1 prints it)" >&2
  exit 2
fi
folder=$1
shift
# Commands take turns, or one could print the response to another.
exec 9<"$folder/shop.out"
flock 9
responses=$(grep -c '^\.$' "$folder/shop.out" || true)
echo "$*" >"$folder/shop.in"
until [ "$(grep -c '^\.$' "$folder/shop.out")" -gt "$responses" ]; do
  kill -0 "$(sed -n 's/ shop$//p' "$folder/pids")" || exit 1
  sleep 0.1
done
response=$(awk -v skip="$responses" '$0 == "." { skip--; next } skip == 0' "$folder/shop.out")
echo "$response"
[[ $response != failed:* ]]
