#!/bin/bash
# Checks that other programs can use quorate-coordination: it leaves the choice of TLS and of the
# version of Kubernetes to them, and `cargo package` passes for it and the crates that it needs.
# Also checks that the benchmarks can use the libraries of a release.
#
#   package.sh                also builds the packages, with their own features only: minutes
#   package.sh --no-verify    compiles nothing
set -euo pipefail
cd "$(dirname "$0")/.."

choices() { # PACKAGE: prints the libraries and features that only a program should choose
  cargo tree --locked --package "$1" --edges normal --prefix none --format '{p} {f}' |
    sed -nE '/^(rustls|ring|aws-lc-rs|openssl) |^k8s-openapi .*v1_|^tokio .*test-util/p' | sort -u
}

forced=$(choices quorate-coordination)
[ -z "$forced" ] || { printf 'quorate-coordination forces on its users:\n%s\n' "$forced"; exit 1; }
# Negative control.
[ -n "$(choices quorate-cli)" ] || { echo "the choices of the plugin are not found"; exit 1; }

libraries() { # OPTION…: prints those of the shipped programs and these packages, with their features
  cargo tree --locked -p quorate-operator -p quorate-sidecar -p quorate-cli "$@" \
    --edges normal --prefix none --format '{p} {f}' | sed 's/ (\*)$//' | sort -u
}

rebuilt() { # PACKAGE: prints the libraries of a release to which it adds a feature
  local alone beside
  alone=$(libraries) && beside=$(libraries -p "$1") && comm -23 <(echo "$alone") <(echo "$beside")
}

twice=$(rebuilt quorate-bench)
[ -z "$twice" ] || { printf 'make bench would compile these twice:\n%s\n' "$twice"; exit 1; }
# Negative control.
[ -n "$(rebuilt quorate-demo)" ] || { echo "the features of tests are not found"; exit 1; }

# Another target folder, since the variable makes cargo build k8s-openapi again.
K8S_OPENAPI_ENABLED_VERSION=1.33 cargo package --allow-dirty --target-dir target/packaged \
  -p quorate-crds -p quorate-client -p quorate-coordination "$@"
