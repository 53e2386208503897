#!/bin/bash
# The chart and the manifest of a release.
#
#   release.sh check VERSION      fails unless crates and chart have this version
#   release.sh package FOLDER REGISTRY OPERATOR-DIGEST SIDECAR-DIGEST
#                                 adds chart, manifest and checksums for these images to FOLDER
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)

check() {
  local found
  found=$(sed -nE 's/^(version =|version:|appVersion:) "?([^"]*)"?$/\2/p' \
    "$root/Cargo.toml" "$root/charts/quorate/Chart.yaml" | sort -u | xargs)
  [ "$found" = "$1" ] || {
    echo "The release is $1, but Cargo.toml and Chart.yaml have $found: make them equal" >&2
    exit 1
  }
}

package() {
  local out=$1 registry=$2
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  cp -rL "$root/charts/quorate" "$work"
  # Not by a YAML tool, which would drop the comments. The sidecar's image is one level deeper.
  sed -i -e "s|^\( *registry:\) \"\"|\1 \"$registry\"|" -e "s|^  digest: \"\"|  digest: ${3:?}|" \
    -e "s|^    digest: \"\"|    digest: ${4:?}|" "$work/quorate/values.yaml"
  "$("$root/tests/helm.sh")" package "$work/quorate" --destination "$out"
  CHART=$(echo "$out"/quorate-*.tgz) "$root/charts/manifest.sh" >"$out/quorate.yaml"
  (cd "$out" && rm -f SHA256SUMS && sha256sum -- * >SHA256SUMS)
}

case ${1:-}:$# in
  check:2 | package:5) "$@" ;;
  *)
    sed -n '4,6s/^#   //p' "$0" >&2
    exit 2
    ;;
esac
