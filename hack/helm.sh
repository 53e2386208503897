#!/bin/bash
# Fetches or builds Helm 4 once per machine. Prints its path, target/tools/bin/helm. HELM can
# name an installed one.
set -euo pipefail
[ -z "${HELM:-}" ] || { echo "$HELM"; exit; }
here=$(cd "$(dirname "$0")" && pwd)
version=v4.3.3
case ${1:-} in
  build) # FOLDER, for cache.sh
    GOBIN=$2 "$here/go.sh" "Helm $version" "two minutes" install -trimpath \
      -ldflags="-s -w -X helm.sh/helm/v4/internal/version.version=$version" \
      "helm.sh/helm/v4/cmd/helm@$version"
    exit
    ;;
  check) # FOLDER, for cache.sh
    HELM_CACHE_HOME=$2 HELM_CONFIG_HOME=$2 HELM_DATA_HOME=$2 "$2/helm" version --short
    exit
    ;;
esac
if ! folder=$("$here/prebuilt.sh" helm4); then
  command -v go >/dev/null || {
    echo "Helm is built with Go, which is not on the PATH: install Go 1.27 or newer, or set HELM to" \
      "Helm 4's program" >&2
    exit 1
  }
  key=$({ echo "$version"; go env GOVERSION GOOS GOARCH; } | "$here/cache.sh" key)
  folder=$("$here/cache.sh" tool helm "$key" "$here/helm.sh")
fi
helm=$(cd "$here/.." && pwd)/target/tools/bin/helm
"$here/cache.sh" link "$folder/helm" "$helm"
echo "$helm"
