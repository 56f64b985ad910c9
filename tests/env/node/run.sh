#!/usr/bin/env bash
# run.sh PROGRAMS COMMAND...: runs COMMAND next to a two-node Kubernetes cluster that runs real pods.
# The image localhost/redrive:current holds the binaries in the folder PROGRAMS, or is that of the release in REDRIVE_DIST.
# `run.sh --check` reports missing prerequisites.
#
# The cluster and COMMAND share private network, mount, PID and cgroup namespaces. They see no other process, reach no other host, and
# exit with this script.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
isolate=(unshare --net --mount --uts --ipc --pid --mount-proc --kill-child)

lacks() { echo "Real pods need $1" >&2; exit 1; }
[ "$(id -u)" = 0 ] || lacks root
for program in containerd ctr runc iptables ip /usr/lib/cni/bridge; do
  command -v $program >/dev/null || lacks "$program: apt-get install containerd runc containernetworking-plugins iptables iproute2"
done
"${isolate[@]}" true 2>/dev/null || lacks "permission to create namespaces, as on a virtual machine"
[ "${1:?run.sh PROGRAMS COMMAND...}" != --check ] || exit 0

# With cgroups v1, nest below this process's cgroups so that its limits apply. With v2, a cgroup that has processes can't have children.
cgroups=()
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
  cgroups=("/sys/fs/cgroup/redrive-$$")
else
  while IFS=: read -r _ controllers path; do
    hierarchy=${controllers#name=}
    hierarchy=/sys/fs/cgroup/${hierarchy:-unified}
    [ ! -d "$hierarchy" ] || cgroups+=("$hierarchy${path%/}/redrive-$$")
  done </proc/self/cgroup
fi

create() { # CGROUP
  mkdir "$1"
  if [ -e "$1/tasks" ] && [ -e "$1/cpuset.cpus" ]; then cp "$1"/../cpuset.{cpus,mems} "$1"; fi
}

remove() { # CGROUP; waits for the kernel to kill its processes
  for _ in $(seq 300); do
    if [ ! -d "$1" ] || find "$1" -depth -type d -exec rmdir {} + 2>/dev/null; then return; fi
    sleep 0.1
  done
  echo "run.sh: $1 could not be removed" >&2
}

end() {
  jobs -pr | xargs -r kill -KILL
  for cgroup in "${cgroups[@]}"; do remove "$cgroup"; done
}
trap end EXIT
trap 'exit 143' INT TERM

for cgroup in "${cgroups[@]}"; do create "$cgroup"; done
# shellcheck disable=SC2016 # The inner shell expands these.
enter='for cgroup in $0; do echo $$ >"$cgroup/cgroup.procs"; done; exec unshare --cgroup "$@"'
setpriv --pdeathsig KILL "${isolate[@]}" sh -ec "$enter" "${cgroups[*]}" "$here/inside.sh" "$@" &
wait $!
