#!/usr/bin/env bash
# run.sh PROGRAMS COMMAND...: runs COMMAND beside a Kubernetes cluster of two nodes whose pods really run.
# The image localhost/redrive:current has the programs of the folder PROGRAMS. `run.sh --check` says what this machine lacks for it.
#
# Cluster and COMMAND share namespaces of their own for network, mounts, processes and cgroups. They see no other process and reach no
# other host, and they all end with this script.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
apart=(unshare --net --mount --uts --ipc --pid --mount-proc --kill-child)

lacks() { echo "Real pods need $1" >&2; exit 1; }
[ "$(id -u)" = 0 ] || lacks root
for program in containerd ctr runc iptables ip /usr/lib/cni/bridge; do
  command -v $program >/dev/null || lacks "$program: apt-get install containerd runc containernetworking-plugins iptables iproute2"
done
"${apart[@]}" true 2>/dev/null || lacks "the right to make namespaces, as on a virtual machine"
[ "${1:?run.sh PROGRAMS COMMAND...}" != --check ] || exit 0

# With cgroups v1 below those of this process, so that its limits hold. With v2 a cgroup that has processes can have no children.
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

remove() { # CGROUP, once the kernel has ended its processes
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
enter='for cgroup in $0; do echo $$ >"$cgroup/cgroup.procs"; done; exec unshare --cgroup "$@"'
setpriv --pdeathsig KILL "${apart[@]}" sh -ec "$enter" "${cgroups[*]}" "$here/inside.sh" "$@" &
wait $!
