#!/bin/bash
# The build stage of hack/install/Containerfile. It cross-compiles if TARGETARCH is not the builder's
# architecture, because an emulated compiler is many times slower.
#
#   in-container.sh tools      installs what that needs
#   in-container.sh programs   builds operator and sidecar into /programs
set -euo pipefail
case ${TARGETARCH:-} in
  amd64) processor=x86_64 ;;
  arm64) processor=aarch64 ;;
  '') processor=$(uname -m) ;;
  *) echo "The images are for linux/amd64 or linux/arm64, and not for $TARGETARCH" >&2; exit 1 ;;
esac
target=$processor-unknown-linux-gnu

is_cross() {
  [ "$processor" != "$(uname -m)" ]
}

tools() {
  # rustup now fetches the components of rust-toolchain.toml, into a layer that the engine keeps.
  cargo --version
  is_cross || return 0
  apt-get update
  apt-get install --yes --no-install-recommends "gcc-${processor/_/-}-linux-gnu" \
    "libc6-dev-$TARGETARCH-cross"
  # In Debian 12, the cross library's libm.a names two files in a folder that only amd64 has.
  if [ "$TARGETARCH" = amd64 ]; then
    mkdir -p /usr/lib/x86_64-linux-gnu
    ln -sf /usr/x86_64-linux-gnu/lib/{libm-*.a,libmvec.a} /usr/lib/x86_64-linux-gnu
  fi
  rustup target add "$target"
}

programs() {
  if is_cross; then
    export CARGO_BUILD_TARGET=$target "CC_${target//-/_}=$processor-linux-gnu-gcc" \
      "CARGO_TARGET_${processor^^}_UNKNOWN_LINUX_GNU_LINKER=$processor-linux-gnu-gcc"
  fi
  CARGO_INCREMENTAL=0 hack/release/static.sh
  cp -r target/images/programs /programs
}

"$1"
