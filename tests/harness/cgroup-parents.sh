#!/usr/bin/env bash
# Prints where a test may make its cgroups, with a line "HIERARCHY DIRECTORY" for each hierarchy: cgroup-parents.sh CONTROLLER...
# With cgroup v1, a hierarchy has the name of its controllers. With v2 there is only "unified", and new cgroups in DIRECTORY get the CONTROLLERs.
set -euo pipefail
root=/sys/fs/cgroup
controllers=("$@")

fail() {
  echo "Cannot make cgroups: $1." >&2
  exit 2
}

lists_controllers() {
  for controller in "${controllers[@]}"; do grep -qw "$controller" "$1" || return 1; done
}

((EUID == 0)) || fail "only root may"

if [[ ! -e $root/cgroup.controllers ]]; then
  for controller in "${controllers[@]}"; do [[ -w $root/$controller ]] || fail "$root/$controller is missing or read-only"; done
  # The new cgroups lie below those of this process, whose limits then hold for them too.
  while IFS=: read -r _ hierarchy path; do
    [[ -z $hierarchy ]] || echo "$hierarchy $root/${hierarchy#name=}${path%/}"
  done </proc/self/cgroup
  exit
fi

[[ -w $root ]] || fail "$root is read-only. A container needs --privileged"
lists_controllers $root/cgroup.controllers || fail "$root/cgroup.controllers lacks one of: $*"

# With v2, only the machine's root cgroup can both have processes and enable controllers for its children. So the new cgroups lie below the
# nearest ancestor that enables them already, such as a slice of systemd.
path="$(sed -n 's/^0:://p' /proc/self/cgroup)"
parent="$root${path%/}"
until lists_controllers "$parent/cgroup.subtree_control"; do
  if [[ $parent != "$root" ]]; then
    parent="${parent%/*}"
    continue
  fi
  # The root of a container is an ordinary cgroup, and only those have a type. The root of the machine is left alone.
  [[ -e $root/cgroup.type ]] || fail "enable these controllers in $root/cgroup.subtree_control: $*"
  # The container's processes must make way, as for Docker in Docker. One may end before it is moved.
  mkdir -p $root/init
  for pid in $(<$root/cgroup.procs); do echo "$pid" 2>/dev/null >$root/init/cgroup.procs || true; done
  echo "${controllers[*]/#/+}" >$root/cgroup.subtree_control || fail "$root can't enable these controllers: $*"
done
echo "unified $parent"
