#!/bin/bash
# Assembles and pushes a release from what build.sh made: docs/reference/releases.md. Runs no build script of
# a dependency, so a job with credentials may call it. REGISTRY is a host, and may have a path.
#
#   release.sh check VERSION                   fails unless crates, chart and clients have it
#   release.sh settings REGISTRY URL           fails unless a release can be published at these
#   release.sh index PARTS FOLDER              joins the images in PARTS/*/ into multi-platform ones
#   release.sh image FOLDER REGISTRY NAME      prints the image of operator or sidecar, by digest
#   release.sh package FOLDER REGISTRY         adds chart, manifests for kubectl and krew, checksums
#   release.sh push FOLDER REGISTRY [FLAG…]    pushes images and chart; FLAGs are for `helm push`
set -euo pipefail
shopt -s inherit_errexit
root=$(cd "$(dirname "$0")/../.." && pwd)
version=$(sed -n 's/^version: //p' "$root/charts/quorate/Chart.yaml")
home=$(sed -n 's/^home: //p' "$root/charts/quorate/Chart.yaml")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

sha256() { # FILE
  sha256sum <"$1" | cut -c -64
}

digest() { # FOLDER NAME
  tar -xOf "$1/quorate-$2.tar" index.json | jq -er '.manifests[0].digest'
}

check() {
  local found
  found=$(sed -nE 's/^(version =|version:|appVersion:) "?([^"]*)"?$/\2/p; s|^  <version>(.*)</version>$|\1|p' \
    "$root/Cargo.toml" "$root/charts/quorate/Chart.yaml" "$root"/sdk/{python/pyproject.toml,java/pom.xml} | sort -u | xargs)
  [ "$found" = "$1" ] || {
    echo "The release is $1, but crates, chart and clients have $found: run hack/release/version.py $1" >&2
    exit 1
  }
}

settings() {
  [[ $1 =~ ^[a-z0-9-]+[.:][a-z0-9.:-]+(/[a-z0-9._-]+)*$ ]] || {
    echo "The variable REGISTRY is \"$1\": set it to a host and an optional path, in lower case" >&2
    exit 1
  }
  case $1 in *docker.io | *docker.io/* | ghcr.io)
    echo "The variable REGISTRY is \"$1\": name a path that you own, on a host that allows nested names" >&2
    exit 1
  esac
  [ "${2,,}" = "${home,,}" ] || {
    echo "The release would link to $home, but this repository is $2: see docs/development/releasing.md" >&2
    exit 1
  }
}

# Unpacks an image into a layout, and prints its descriptor with its platform.
unpack() { # ARCHIVE LAYOUT
  local manifest config
  tar -xf "$1" -C "$2"
  manifest=$(jq -r '.manifests[0].digest' "$2/index.json")
  config=$(jq -r .config.digest "$2/blobs/${manifest/://}")
  jq '.manifests[0] | del(.annotations) | .platform = (input | {architecture, os})' \
    "$2/index.json" "$2/blobs/${config/://}"
}

index() {
  local name layout part hash
  mkdir -p "$2"
  for name in operator sidecar; do
    layout=$work/$name
    mkdir "$layout"
    for part in "$1"/*/"quorate-$name.tar"; do unpack "$part" "$layout"; done |
      jq -cs '{schemaVersion: 2, mediaType: "application/vnd.oci.image.index.v1+json", manifests: .}' >"$work/index"
    hash=$(sha256 "$work/index")
    jq -c --arg digest "sha256:$hash" --argjson size "$(wc -c <"$work/index")" \
      '.manifests = [{mediaType, $digest, $size}]' "$work/index" >"$layout/index.json"
    mv "$work/index" "$layout/blobs/sha256/$hash"
    tar -cf "$2/quorate-$name.tar" --sort=name --mtime=@0 --owner=0 --group=0 -C "$layout" oci-layout index.json blobs
  done
}

image() {
  local digest
  digest=$(digest "$1" "$3")
  echo "${2:?no registry}/quorate/quorate-$3@$digest"
}

krew() { # FOLDER
  local file os arch suffix
  sed "s|VERSION|v$version|; s|HOME|$home|; /^#/d" "$root/hack/release/krew.yaml"
  for file in "$1"/kubectl-quorate-*.tar.gz; do
    [ -e "$file" ] || continue
    IFS=-. read -r _ _ os arch _ <<<"${file##*/}"
    [ "$os" = windows ] && suffix=.exe || suffix=
    cat <<END
  - selector:
      matchLabels: {os: $os, arch: $arch}
    uri: $home/releases/download/v$version/${file##*/}
    sha256: "$(sha256 "$file")"
    bin: kubectl-quorate$suffix
END
  done
}

package() {
  local out=$1 registry=$2 operator sidecar
  operator=$(image "$out" "$registry" operator)
  sidecar=$(image "$out" "$registry" sidecar)
  cp -rL "$root/charts/quorate" "$work"
  cp "$root/LICENSE" "$work/quorate"
  # Not by a YAML tool, which would drop the comments. The sidecar's image is one level deeper.
  sed -i -e "s|^\( *registry:\) \"\"|\1 \"$registry\"|" -e "s|^  digest: \"\"|  digest: ${operator#*@}|" \
    -e "s|^    digest: \"\"|    digest: ${sidecar#*@}|" "$work/quorate/values.yaml"
  sed -i -e '/^Nothing is released yet/,/^$/d' -e "s|oci://REGISTRY|oci://$registry|" "$work/quorate/README.md"
  # Artifact Hub would not find the sidecar's image, which no Deployment names.
  sed -i "/^annotations:/a\\  artifacthub.io/images: '[{name: operator, image: \"$operator\"}, {name: sidecar, image: \"$sidecar\"}]'" \
    "$work/quorate/Chart.yaml"
  "$("$root/hack/helm.sh")" package "$work/quorate" --destination "$out"
  CHART=$out/quorate-$version.tgz "$root/charts/manifest.sh" >"$out/quorate.yaml"
  CHART=$out/quorate-$version.tgz "$root/charts/manifest.sh" --set injection.mode=webhook >"$out/quorate-webhook.yaml"
  krew "$out" >"$out/krew.yaml"
  (cd "$out" && rm -f SHA256SUMS && sha256sum -- * >SHA256SUMS)
}

push() {
  local name
  for name in operator sidecar; do
    skopeo copy --all --preserve-digests "oci-archive:$1/quorate-$name.tar" "docker://$2/quorate/quorate-$name:$version"
  done
  "$("$root/hack/helm.sh")" push "$1/quorate-$version.tgz" "oci://$2/charts" "${@:3}"
}

case ${1:-}:$# in
  check:2 | settings:3 | index:3 | image:4 | package:3 | push:[3-9]) "$@" ;;
  *)
    sed -n 's/^#   //p' "$0" >&2
    exit 2
    ;;
esac
