#!/bin/bash
# Builds the parts of a release for this machine's platform: docs/reference/releases.md. PROFILE=dev is
# quicker. `plugin` also runs in the bash of macOS and of Git for Windows.
#
#   build.sh images FOLDER            the images of operator and sidecar
#   build.sh plugin FOLDER SIDECAR    the plugin, with this image as the default of `inject`
set -euo pipefail
export PROFILE=${PROFILE:-release}

images() {
  cargo run --locked --quiet -p quorate-images
  target/images/programs/quorate-operator --version
  target/images/programs/quorate-sidecar --version
  cp target/images/quorate-{operator,sidecar}.tar "$out"
}

plugin() {
  local host os arch folder=target/${PROFILE/dev/debug} program=kubectl-quorate python=python3
  export QUORATE_RELEASED_SIDECAR=${1:?no image of the sidecar}
  host=$(rustc --print host-tuple)
  case $host in
    x86_64-*) arch=amd64 ;;
    aarch64-*) arch=arm64 ;;
  esac
  case $host in
    *-linux-*) os=linux ;;
    *-darwin) os=darwin ;;
    *-windows-msvc)
      os=windows program=$program.exe python=python
      # The parsers' limits of depth assume the 8 MiB of stack that the other systems give.
      export RUSTFLAGS="-C target-feature=+crt-static -C link-arg=-STACK:8388608"
      ;;
  esac
  : "${os:?a release has no plugin for $host}" "${arch:?a release has no plugin for $host}"
  if [ "$os" = linux ]; then
    # Static, so that it runs on every distribution.
    folder=$(hack/release/static.sh "$program")
  else
    cargo build --locked --profile "$PROFILE" -p quorate-cli
  fi
  "$folder/$program" render -f docs/examples/hello.yaml | grep 'greeting: hello' >/dev/null
  "$python" hack/release/notices.py >"$folder/NOTICES.txt"
  # The variable keeps the tar of macOS from adding files with attributes.
  COPYFILE_DISABLE=1 tar -czf "$out/kubectl-quorate-$os-$arch.tar.gz" \
    LICENSE -C "$folder" NOTICES.txt "$program"
}

case ${1:-}:$# in
  images:2 | plugin:3)
    out=$(mkdir -p "$2" && cd "$2" && pwd)
    cd "$(dirname "$0")/../.."
    "$1" "${3:-}"
    ;;
  *)
    sed -n 's/^#   //p' "$0" >&2
    exit 2
    ;;
esac
