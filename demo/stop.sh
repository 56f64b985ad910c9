#!/usr/bin/env bash
# stop.sh FOLDER: stops the demo's processes in reverse order, and removes FOLDER.
set -euo pipefail
folder=$(realpath "${1:?usage: demo/stop.sh /tmp/redrive-demo.XXXXXX}")
if [[ ! -d $folder || ${folder##*/} != redrive-demo.* ]]; then
  echo "$1 is not the folder of a running demo. Nothing was stopped or removed. To find it: ls -d /tmp/redrive-demo.*" >&2
  exit 1
fi
touch "$folder/pids"

# The working directory distinguishes the demo's processes from others that have reused a PID.
is_demo_process() { [[ $(readlink "/proc/$1/cwd")/ == "$folder"/* ]]; }

for signal in TERM KILL; do
  while read -r pid _; do
    is_demo_process "$pid" && kill "-$signal" "$pid"
  done < <(tac "$folder/pids")
  for _ in $(seq 100); do
    running=0
    while read -r pid _; do
      is_demo_process "$pid" && running=1
    done <"$folder/pids"
    [ "$running" = 0 ] && break 2
    sleep 0.1
  done
done 2>/dev/null || true
rm -rf "$folder"
