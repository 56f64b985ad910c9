#!/usr/bin/env bash
# PID 1 in the namespaces that run.sh creates. Starts the cluster and then the command. All state is in memory.
set -euo pipefail
[ $$ = 1 ] || { echo "inside.sh changes mounts and the network. Start it through run.sh." >&2; exit 2; }
here=$(cd "$(dirname "$0")" && pwd)
programs=$1
shift
state=/run/cluster
export PATH=$REDRIVE_CACHE/cluster/bin:$PATH:$REDRIVE_CACHE/tools/bin KUBECONFIG=$state/api/kubeconfig REDRIVE_NODES_KUBECONFIG=$state/api/kubeconfig

# The kubelet and containerd use some paths that are not configurable.
isolate_folders() {
  for folder in /run /var/log /dev/shm; do mount -t tmpfs tmpfs $folder; done
  mkdir -p $state/{lib,work}
  mount -t overlay overlay -o lowerdir=/var/lib,upperdir=$state/lib,workdir=$state/work /var/lib
}

# A kubelet sets these sysctls for the whole machine, so it gets copies to write to.
isolate_sysctls() {
  for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_maxkeys,keys/root_maxbytes}; do
    cat "/proc/sys/$setting" >"$state/${setting##*/}"
    mount --bind "$state/${setting##*/}" "/proc/sys/$setting"
  done
}

# Remounts the cgroup hierarchies, so that they show only the cgroups that run.sh created.
isolate_cgroups() {
  local mounts
  mounts=$(grep ' /sys/fs/cgroup' /proc/self/mounts)
  umount --recursive --lazy /sys
  mount -t sysfs -o ro sysfs /sys
  while read -r source folder type options _; do
    mkdir -p "$folder"
    mount -t "$type" -o "$options,rw" "$source" "$folder"
  done <<<"$mounts"
  [ -e /sys/fs/cgroup/cgroup.controllers ] || return 0
  mkdir /sys/fs/cgroup/init
  echo 1 >/sys/fs/cgroup/init/cgroup.procs
  sed 's/[^ ]*/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
}

network() {
  hostname localhost
  ip link set lo up
  ip link add nodes type veth peer name nowhere
  ip link set nodes up
  ip link set nowhere up
  for number in 1 2; do ip address add 10.200.0.$number/24 dev nodes; done
  ip route add default dev nodes
}

start() { "${@:2}" >"$state/$1.log" 2>&1 & } # NAME COMMAND...

until_works() {
  local deadline=$((SECONDS + 300))
  until "$@" >$state/last-output.log 2>&1; do
    [ $SECONDS -lt $deadline ] || { tail -n 15 $state/*.log; echo "timed out waiting for: $*"; exit 1; } >&2
    sleep 0.5
  done
}

# The current image comes from a release of the given binaries, which the tests find in REDRIVE_DIST.
images() {
  local release=$here/../../../release
  "$release/image.sh" $state/pause.tar localhost/pause:1 "$(command -v sleep)" <<<'ENTRYPOINT ["/usr/bin/sleep", "infinity"]'
  if [ -z "${REDRIVE_DIST:-}" ]; then
    export REDRIVE_DIST=$state/dist
    mkdir $state/programs
    install -s -t $state/programs "$programs"/{redrive,kubectl-redrive}
    REGISTRY=localhost REPOSITORY=redrive SOURCE_URL=https://git.example/redrive "$release/build.sh" $state/programs "$REDRIVE_DIST" >/dev/null
  fi
}

node() { # NUMBER
  local name=node-$1 folder=$state/node-$1
  mkdir "$folder"
  for file in containerd.toml kubelet.yaml pods.conflist; do sed "s/NUMBER/$1/g" "$here/$file" >"$folder/$file"; done
  for hierarchy in $(findmnt -nl -t cgroup,cgroup2 -o TARGET); do mkdir "$hierarchy/$name"; done
  start "containerd-$1" containerd --config "$folder/containerd.toml"
  local ctr=(ctr --address "$folder/containerd.sock" --namespace k8s.io)
  until_works "${ctr[@]}" version
  for image in "$state"/*.tar "$REDRIVE_DIST"/*.oci.tar; do "${ctr[@]}" images import "$image" >/dev/null; done
  "${ctr[@]}" images tag "$(sed -n 's/^ *image: //p' "$REDRIVE_DIST/install.yaml")" localhost/redrive:current >/dev/null
  start "kubelet-$1" kubelet --config="$folder/kubelet.yaml" --kubeconfig="$KUBECONFIG" --root-dir="$folder/kubelet" \
    --cert-dir="$folder/pki" --hostname-override="$name" --node-ip="10.200.0.$1"
  until_works kubectl wait "node/$name" --for=condition=Ready
}

isolate_folders
isolate_sysctls
isolate_cgroups
network
GOGC=400 MORE_CONTROLLERS=disruption-controller,node-lifecycle-controller,endpointslice-controller \
  start api testcluster --dir $state/api --bind-address=0.0.0.0 --advertise-address=10.200.0.1 --endpoint-reconciler-type=lease \
  --kubelet-client-certificate=admin.crt --kubelet-client-key=admin.key --kubelet-preferred-address-types=InternalIP
images
until_works grep -q '^ready ' $state/api.log
start scheduler kube-scheduler --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0
node 1
node 2
# One kube-proxy serves both nodes, which share a network. The zeros leave the kernel's settings unchanged.
start proxy kube-proxy --kubeconfig="$KUBECONFIG" --proxy-mode=iptables --hostname-override=node-1 --oom-score-adj=0 \
  --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0
until_works kubectl --server=https://10.96.0.1 --request-timeout=5s get --raw /readyz
echo "Two nodes are ready after $SECONDS s"
"$@"
