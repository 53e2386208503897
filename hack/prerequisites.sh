#!/bin/bash
# Prints missing tools, and how to install them, before anything is built. The arguments are make's
# goals.
set -euo pipefail
missing=0
need() { # COMMAND WHAT-FOR
  command -v "$1" >/dev/null || { echo "missing: $1, $2" >&2; missing=1; }
}
need cargo "to build Quorate: install Rust with rustup; rust-toolchain.toml names the version"
need cc "the linker for Rust: install gcc or clang (Debian: apt-get install gcc libc6-dev)"
need setpriv "so that what is started ends with its starter (Debian: apt-get install util-linux)"
case " $* " in
  *" test-pure "* | *" images "*) ;;
  *" demo "*)
    [ -n "${KUBECONFIG:-}${KUBEBUILDER_ASSETS:-}" ] ||
      "$(dirname "$0")/prebuilt.sh" kubernetes >/dev/null ||
      need go "to build the embedded control plane: install Go 1.27, or set KUBECONFIG (a cluster of
  your own) or KUBEBUILDER_ASSETS (ready-made etcd, kube-apiserver, kubectl)"
    ;;
  *" test "*)
    "$(dirname "$0")/prebuilt.sh" kubernetes >/dev/null ||
      need go "to build the tests' control plane, node and Helm: install Go 1.27, or micromamba"
    ;;
  *) need go "to build the tests' control plane, node and Helm: install Go 1.27" ;;
esac
exit $missing
