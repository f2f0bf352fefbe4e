#!/usr/bin/env bash
# `npm run test:kubernetes`: checks the machine, builds the images, and runs jest in a network without a route out. Arguments go to jest.
set -euo pipefail
here="$(dirname "$(realpath "$0")")"
export PATH="$PATH:/usr/sbin:/sbin:${XDG_CACHE_HOME:-$HOME/.cache}/quorate/programs/bin"

missing=()
((EUID == 0)) || missing+=("root")
[[ -x /usr/lib/cni/ptp ]] || missing+=("the CNI plugins in /usr/lib/cni")
for program in docker containerd ctr runc ip iptables catatonit curl dnsmasq etcd helm kubeadm kubectl kubelet \
  kube-{apiserver,controller-manager,scheduler,proxy}; do
  command -v "$program" >/dev/null || missing+=("$program")
done
if ((${#missing[@]} > 0)); then
  printf 'Cannot start Kubernetes nodes without %s.\n' "${missing[@]}" >&2
  echo "tests/kubernetes/README.md says how to install what is missing." >&2
  exit 2
fi

cgroup_parents="$("$here/../harness/cgroup-parents.sh" cpu cpuset memory pids)"

# Each node has its own /var, so TMPDIR might be out of its sight.
export QUORATE_NODES
QUORATE_NODES="$(mktemp -d /tmp/quorate-nodes-XXXXXX)"
while read -r hierarchy parent; do
  echo "$hierarchy $parent/${QUORATE_NODES##*/}"
done <<<"$cgroup_parents" >"$QUORATE_NODES/cgroups"

clean_up() {
  # All other processes end with the first one of the namespace.
  if [[ -n ${sandbox:-} ]] && pkill -KILL --parent "$sandbox"; then wait "$sandbox" || true; fi
  while read -r _ cgroup; do
    [[ ! -d $cgroup ]] || find "$cgroup" -depth -type d -delete || true
  done <"$QUORATE_NODES/cgroups"
  rm -rf "$QUORATE_NODES"
}
trap clean_up EXIT

node "$here/../../infra/scripts/ensure-docker.mjs"
node "$here/images.mjs" "$QUORATE_NODES"
unset {http,https}_proxy {HTTP,HTTPS}_PROXY
QUORATE_TIER=kubernetes HOME="$QUORATE_NODES" unshare --net --pid --mount-proc --kill-child catatonit -- sh -ec '
  mount -t tmpfs tmpfs /run
  ip link set lo up
  exec "$@"' sandbox jest --config "$here/../jest.config.cjs" --runInBand --verbose "$@" &
sandbox=$!
status=0
wait "$sandbox" || status=$?
sandbox=""
exit "$status"
