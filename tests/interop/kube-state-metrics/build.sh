#!/bin/bash
# Builds kube-state-metrics once per machine, and prints its path. It has the flags and the library
# versions of tests/cluster, so that many packages are compiled already.
set -euo pipefail
cd "$(dirname "$0")"
case ${1:-} in
  build) # FOLDER, for cache.sh
    exec ../../../hack/go.sh kube-state-metrics "two minutes" build -trimpath -gcflags=all=-dwarf=false \
      -buildvcs=false -ldflags="-s -w" -o "$2/kube-state-metrics" k8s.io/kube-state-metrics/v2
    ;;
  check) exec "$2/kube-state-metrics" version ;;
esac
key=$({ cat go.mod go.sum; go env GOVERSION GOOS GOARCH; } | ../../../hack/cache.sh key)
folder=$(../../../hack/cache.sh tool state-metrics "$key" "$PWD/build.sh")
echo "$folder/kube-state-metrics"
