#!/bin/bash
# Builds the API server of a version of Kubernetes from its Go modules, once per machine. Prints its
# path. etcd and kubectl are those of build.sh.
#
#   apiserver.sh 1.31.14
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
version=${1:-}
[[ $version =~ ^1\.([0-9]+)\.[0-9]+$ ]] || {
  echo "\"$version\" is not a version of Kubernetes such as 1.31.14" >&2
  exit 2
}
v=k8s.io/component-base/version
flags="-s -w -X $v.gitVersion=v$version -X $v.gitMajor=1 -X $v.gitMinor=${BASH_REMATCH[1]}"

case ${2:-} in
  build) # FOLDER, for cache.sh
    cd "$3"
    module=k8s.io/kubernetes@v$version
    go mod download "$module"
    source=$(go env GOMODCACHE)/$module
    # The release's own go.mod and go.sum fix every dependency. Its staging folders are published as
    # modules of their own, with 0 as the major version.
    sed -E -e "s|^module .*|module apiserver\nrequire ${module/@/ }|" \
      -e "s|=> \./staging/src/(.*)|=> \1 v0.${version#1.}|" "$source/go.mod" >go.mod
    cat "$source/go.sum" >go.sum
    # Without inlining, the compiler has less to do. The tests measure no speed.
    GOGC=800 "$here/../../hack/go.sh" "the API server of Kubernetes $version" "three minutes" build \
      -mod=mod -trimpath -gcflags='all=-dwarf=false -l' -gcflags=std=-dwarf=false \
      -ldflags="$flags" -o kube-apiserver k8s.io/kubernetes/cmd/kube-apiserver
    exit
    ;;
  check) # FOLDER, for cache.sh
    [ "$("$3/kube-apiserver" --version)" = "Kubernetes v$version" ]
    exit
    ;;
esac

if grep -q "k8s.io/kubernetes v$version$" "$here/go.mod"; then
  folder=$(KUBEBUILDER_ASSETS='' "$here/build.sh" control-plane)
else
  key=$({ echo "$flags"; go env GOVERSION GOOS GOARCH; } | "$here/../../hack/cache.sh" key)
  folder=$("$here/../../hack/cache.sh" tool "apiserver-$version" "$key" "$here/apiserver.sh" "$version")
fi
echo "$folder/kube-apiserver"
