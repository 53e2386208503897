#!/bin/bash
# Creates an isolated environment for a node, with its own process, mount and network namespaces.
# The kernel removes everything in it (pods, mounts, addresses, rules) when its first process ends
# for any reason.
#
#   node.sh check          installs what is missing, and prints the folder of the network plugins, or
#                          why there is no node
#   node.sh init CGROUP    the first process in the namespaces, which ends with them
#   node.sh connect PID    joins the network of that process with this one's, and prints a number N:
#                          this side has 198.18.N.1, the node 198.18.N.2, and its pods 198.19.N.0/24
#                          (RFC 2544: addresses for tests, which nobody has)
#   node.sh link PID N PID N   joins two such networks directly, by links named toN
#
# These run inside a node's environment:
#
#   node.sh cut LINK…      drops all packets of these links
#   node.sh reconnect      ends each cut
#   node.sh halt           ends all processes, and forgets what a node keeps in its memory
set -euo pipefail

plugins() {
  for folder in /usr/lib/cni /opt/cni/bin /usr/libexec/cni; do
    [ ! -x $folder/bridge ] || { echo $folder; return; }
  done
}

static() { # PROGRAM
  local path
  path=$(command -v "$1") && ! LC_ALL=C readelf -l "$path" | grep -q INTERP
}

no() { # REASON…
  echo "$*"
  exit 1
}

install() { # PACKAGE…
  command -v apt-get >/dev/null || no "missing (names as in Debian): $*"
  echo "Installing for the node of the tests: $*" >&2
  local log; log=$(mktemp)
  "$(dirname "$0")/../../hack/apt.sh" install "$@" >"$log" 2>&1 ||
    no "apt-get cannot install $*: $(tail -1 "$log")"
  rm "$log"
}

check() {
  [ "$(id -u)" = 0 ] || no "a node needs root, for containers and networks"
  unshare --mount --net --pid --fork --mount-proc true 2>/dev/null || no "this machine allows no namespaces"
  [ -w /sys/fs/cgroup ] || no "cgroups cannot be written here"
  local missing=()
  need() { command -v "$1" >/dev/null || missing+=("$2"); }
  need containerd containerd
  need runc runc
  need iptables iptables
  need ip iproute2
  # Both programs go into images without other files: the first process of the environment and of
  # each pod, and the applications.
  static catatonit || missing+=(catatonit)
  static busybox || missing+=(busybox-static)
  [ -n "$(plugins)" ] || missing+=(containernetworking-plugins)
  [ ${#missing[@]} = 0 ] || install "${missing[@]}"
  plugins
}

init() { # CGROUP
  # kubelet requires shared mounts. The mount namespace itself is private.
  mount --make-rshared /
  # All folders that the node writes to.
  for folder in /run /var/log /var/lib/cni /var/lib/containerd /var/lib/kubelet; do
    mkdir -p $folder
    mount -t tmpfs -o mode=755 tmpfs $folder
  done
  # kubelet would change these settings for the whole machine if they had other values.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    mkdir -p "/run/sys/$(dirname $setting)"
    echo "${setting#*=}" >"/run/sys/${setting%=*}"
    mount --bind "/run/sys/${setting%=*}" "/proc/sys/${setting%=*}"
  done
  # kubelet ends unknown processes in its cgroup, so each node has its own cgroup.
  if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
    # If a controller is missing, kubelet reports it.
    for controller in $(cat /sys/fs/cgroup/cgroup.controllers); do
      echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control || true
    done
    mkdir "/sys/fs/cgroup/$1"
  else
    for controller in /sys/fs/cgroup/*/; do mkdir "$controller$1"; done
  fi
  # On a real node, the pods outweigh all else. With the default weight, all pods together would get
  # only as much CPU as a single thread of the other tests.
  [ ! -f "/sys/fs/cgroup/$1/cpu.weight" ] || echo 800 >"/sys/fs/cgroup/$1/cpu.weight"
  [ ! -f "/sys/fs/cgroup/cpu/$1/cpu.shares" ] || echo 8192 >"/sys/fs/cgroup/cpu/$1/cpu.shares"
  exec catatonit -P
}

connect() { # PID
  local n
  for n in {1..250}; do
    # Creating the link reserves the number.
    if ip link add "qrt$n" type veth peer name eth0 netns "$1" 2>/dev/null; then
      local node="nsenter --net --target $1 ip"
      ip address add "198.18.$n.1/24" dev "qrt$n"
      ip link set "qrt$n" up
      $node link set lo up
      $node address add "198.18.$n.2/24" dev eth0
      $node link set eth0 up
      $node route add default via "198.18.$n.1"
      ip route add "198.19.$n.0/24" via "198.18.$n.2"
      echo "$n"
      return
    fi
  done
  no "no link can be made: is the kernel's veth there?"
}

route() { # PID N OTHER_N
  local node="nsenter --net --target $1 ip"
  $node address add "198.18.$2.2/32" dev "to$3"
  $node link set "to$3" up
  $node route add "198.18.$3.2/32" dev "to$3"
  $node route add "198.19.$3.0/24" via "198.18.$3.2" dev "to$3" onlink
}

link() { # PID N PID N
  ip link add "to$4" netns "$1" type veth peer name "to$2" netns "$3"
  route "$1" "$2" "$4"
  route "$3" "$4" "$2"
}

only_inside() {
  [ "$(cat /proc/1/comm)" = catatonit ] && [ -d /run/sys ] || no "this is not the environment of a node"
}

cut() { # LINK…
  only_inside
  for link; do
    iptables -t mangle -I INPUT -i "$link" -j DROP
    iptables -t mangle -I OUTPUT -o "$link" -j DROP
    iptables -t mangle -I FORWARD -i "$link" -j DROP
    iptables -t mangle -I FORWARD -o "$link" -j DROP
  done
}

reconnect() {
  only_inside
  for chain in INPUT OUTPUT FORWARD; do iptables -t mangle -F $chain; done
}

halt() {
  only_inside
  # This reaches all processes of the namespace but the first one and this shell.
  kill -KILL -1
  for mounted in $(findmnt -rno TARGET | grep -E '^/(run/(containerd|netns)|var/lib/kubelet)/' | sort -r); do
    umount --lazy "$mounted"
  done
  rm -rf --one-file-system /run/containerd /run/ipam /run/netns/*
}

"$@"
