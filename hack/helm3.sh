#!/bin/bash
# Fetches or builds Helm 3 once per machine, and prints its path. helm.sh provides Helm 4.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
version=v3.19.0 # as in prebuilt.txt
case ${1:-} in
  build) # FOLDER, for cache.sh
    GOBIN=$2 exec "$here/go.sh" "Helm $version" "five minutes" install "helm.sh/helm/v3/cmd/helm@$version"
    ;;
  check) exec "$2/helm" version --short ;;
esac
folder=$("$here/prebuilt.sh" helm3 ||
  "$here/cache.sh" tool helm3 "$("$here/cache.sh" key <<<"$version $(uname -m)")" "$here/helm3.sh")
echo "$folder/helm"
