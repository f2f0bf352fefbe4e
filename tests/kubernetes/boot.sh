#!/usr/bin/env bash
# Boots a Kubernetes node, in the network namespace of the same name: boot.sh NAME DISK. The directory DISK keeps its files.
set -euo pipefail
name="$1" disk="$2" stage="${3:-cgroups}"

join_cgroups() {
  while read -r hierarchy parent; do
    mkdir -p "$parent"
    if [[ $hierarchy == cpuset ]]; then
      # A cpuset begins without processors and memory.
      for file in cpuset.cpus cpuset.mems; do cat "$parent/../$file" >"$parent/$file"; done
      echo 1 >"$parent/cgroup.clone_children"
    elif [[ $hierarchy == unified ]]; then
      sed -E 's/\w+/+&/g' "$parent/cgroup.controllers" >"$parent/cgroup.subtree_control"
    fi
    # Each boot gets new cgroups, as on a real machine.
    mkdir "$parent/$name-$$"
    echo $$ >"$parent/$name-$$/cgroup.procs"
  done <"$QUORATE_NODES/cgroups"
}

# With cgroup v2, the kubelet can enable controllers for its pods only if the node's root cgroup has no processes.
leave_root_cgroup() {
  local hierarchy parent
  read -r hierarchy parent <"$QUORATE_NODES/cgroups"
  [[ $hierarchy == unified ]] || return 0
  mkdir "$parent/$name-$$/init"
  echo $$ >"$parent/$name-$$/init/cgroup.procs"
}

mount_disk() {
  for directory in etc usr opt; do
    mkdir -p "$disk/$directory" "$disk/work/$directory"
    mount -t overlay -o "lowerdir=/$directory,upperdir=$disk/$directory,workdir=$disk/work/$directory" overlay "/$directory"
  done
  mkdir -p "$disk"/var/{lib,log,tmp} "$disk/own/kubernetes"
  ln -sfn /run "$disk/var/run"
  mount --bind "$disk/var" /var
  mount -t tmpfs tmpfs /run
  # The machine may be a node itself. Its files must not shine through.
  for directory in kubernetes cni; do
    mkdir -p "/etc/$directory"
    mount --bind "$disk/own/$directory" "/etc/$directory"
  done
}

# The node may change its own network and cgroups, and no other setting of the kernel.
protect_machine() {
  umount --lazy /sys
  mount -t sysfs -o ro sysfs /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  while read -r hierarchy _; do
    if [[ $hierarchy == unified ]]; then
      mount -t cgroup2 cgroup2 /sys/fs/cgroup
    else
      mount --mkdir -t cgroup -o "${hierarchy/name=/none,name=}" cgroup "/sys/fs/cgroup/${hierarchy#name=}"
    fi
  done <"$QUORATE_NODES/cgroups"
  mount --bind -o ro /proc/sys /proc/sys
  mount --mkdir -t proc proc /run/proc
  mount --bind /run/proc/sys/net /proc/sys/net
  umount /run/proc
  mount --bind /dev/null /dev/kmsg
  # The kubelet ends if these settings differ and it can't write them. It gets copies to write to.
  for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_max{keys,bytes}}; do
    cat "/proc/sys/$setting" >"/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
  done
}

# Like its systemd unit, the kubelet starts again and again until kubeadm has written its files.
keep_kubelet() {
  while sleep 1; do
    [[ -e /var/lib/kubelet/config.yaml ]] && source /var/lib/kubelet/kubeadm-flags.env || continue
    # shellcheck disable=SC2086 # the variable holds several flags
    kubelet --config=/var/lib/kubelet/config.yaml --kubeconfig=/etc/kubernetes/kubelet.conf \
      --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf $KUBELET_KUBEADM_ARGS || true
  done
}

# The cgroup namespace comes first: `unshare --pid` leaves a process behind, which must not stay in the node's root cgroup.
case $stage in
cgroups)
  join_cgroups
  exec unshare --cgroup "$0" "$name" "$disk" namespaces
  ;;
namespaces)
  leave_root_cgroup
  exec nsenter --net="/run/netns/$name" unshare --pid --uts --ipc --mount-proc --kill-child "$0" "$name" "$disk" init
  ;;
esac
hostname "$name"
mount_disk
protect_machine
mount --make-rshared /
echo 1 >/proc/sys/net/ipv4/ip_forward
containerd --config "$disk/containerd.toml" &>>/var/log/containerd.log &
keep_kubelet &>>/var/log/kubelet.log &
exec catatonit -P
