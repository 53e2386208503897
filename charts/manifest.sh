#!/bin/bash
# Writes the chart as one manifest to standard output, without hooks. Its objects are marked as
# those of the release quorate, so that Helm can take them over. Arguments are those of `helm
# template`, such as --set operator.namespaces='{shop}'.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
helm=$("$root/hack/helm.sh")
cat <<'M'
# Quorate, for `kubectl apply -f`. Generated from the chart, whose values.yaml lists the settings.
apiVersion: v1
kind: Namespace
metadata:
  name: quorate-system
  labels:
    # Quorate complies with the strictest level.
    pod-security.kubernetes.io/enforce: restricted
M
release='commonAnnotations.meta\.helm\.sh/release'
"$helm" template quorate "${CHART:-$root/charts/quorate}" --namespace quorate-system --no-hooks --set crds.keep=false \
  --set "$release-name=quorate,$release-namespace=quorate-system" "$@" | grep -vE '^ *helm\.sh/chart: .*$'
