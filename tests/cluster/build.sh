#!/bin/bash
# Builds a part of Kubernetes once per machine. Its servers are one binary with several names.
# Prints the folder with the programs.
#
#   build.sh control-plane    etcd, kube-apiserver and kubectl, in target/kube
#   build.sh node             kube-controller-manager, kube-scheduler, kubelet and kube-proxy, in
#                             target/kube-node
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
v=k8s.io/component-base/version
flags="-s -w -X $v.gitVersion=v1.37.2 -X $v.gitMajor=1 -X $v.gitMinor=37"

part=${1:-control-plane}
case $part in
  control-plane)
    names="etcd kube-apiserver kubectl" link=kube
    what="etcd and Kubernetes 1.37.2" time="five minutes, or ten beside Rust" source=controlplane ;;
  node)
    names="kube-controller-manager kubelet kube-proxy kube-scheduler" link=kube-node
    what="controllers and node of Kubernetes 1.37.2" time="three minutes" source=node ;;
  *)
    sed -n '5,7s/^# *//p' "$0" >&2
    exit 2 ;;
esac

case ${2:-} in
  build) # FOLDER, for cache.sh
    cd "$here"
    # Tests start kubectl thousands of times, and in its own binary it starts twice as fast.
    [ $part != control-plane ] || kubectl=k8s.io/kubernetes/cmd/kubectl
    "$root/hack/go.sh" "$what" "$time" build -trimpath -gcflags=all=-dwarf=false \
      -ldflags="$flags" -o "$3/" ./$source ${kubectl:-}
    mv "$3/$source" "$3/kube"
    for name in $names; do [ -e "$3/$name" ] || ln -s kube "$3/$name"; done
    exit
    ;;
  check) # FOLDER, for cache.sh
    "$3/${names##* }" version --client 2>/dev/null || "$3/${names##* }" --version
    exit
    ;;
esac

# A folder with a ready-made control plane may have the node's programs too.
if [ -n "${KUBEBUILDER_ASSETS:-}" ] && { [ $part = control-plane ] || [ -e "$KUBEBUILDER_ASSETS/kubelet" ]; }; then
  for name in $names; do
    [ -x "$KUBEBUILDER_ASSETS/$name" ] || {
      echo "KUBEBUILDER_ASSETS=$KUBEBUILDER_ASSETS has no $name" >&2
      exit 1
    }
  done
  echo "$KUBEBUILDER_ASSETS"
  exit
fi
command -v go >/dev/null || {
  cat >&2 <<'M'
The embedded control plane is built with Go, which is not on the PATH. Either
  - install Go 1.27 or newer, or
  - set KUBECONFIG to the kubeconfig of a cluster of your own (for `make demo`), or
  - set KUBEBUILDER_ASSETS to a folder with ready-made etcd, kube-apiserver and kubectl.
M
  exit 1
}
cache=$root/hack/cache.sh
key=$(cd "$here" && { cat $source/*.go go.mod go.sum; go env GOVERSION GOOS GOARCH; echo "$flags $names"; } |
  "$cache" key)
folder=$("$cache" tool $link "$key" "$here/build.sh" $part)
"$cache" link "$folder" "$root/target/$link"
echo "$root/target/$link"
