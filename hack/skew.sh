#!/bin/bash
# Builds the operator and the sidecar of the commit in hack/skew-base once per machine, with the
# machine's cached libraries. Prints their folder. Exits with 77 if this clone lacks the commit.
# `skew.sh commit` prints the commit. SKEW_BASE in the environment names another one.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
commit=${SKEW_BASE:-$(cat "$here/skew-base")}
programs=(quorate-operator quorate-sidecar)
case ${1:-} in
  commit)
    echo "$commit"
    exit
    ;;
  build) # FOLDER, for cache.sh
    echo "Building operator and sidecar of ${commit:0:7} (takes a minute, once per machine)"
    # In tests, these variables would make cargo rebuild its libraries.
    for name in "${!CARGO_MANIFEST@}" "${!CARGO_PKG@}" RUSTC_BOOTSTRAP; do unset "$name"; done
    mkdir "$2/source"
    git -C "$here/.." archive "$commit" | tar -x -C "$2/source"
    # With this checkout's compiler and versions, most libraries come from the cache.
    cp "$here"/../{Cargo.lock,rust-toolchain.toml} "$2/source"
    cp "$here/cache.sh" "$2/source/hack"
    cd "$2/source"
    QUORATE_CACHE=$(dirname "$2") hack/cache.sh restore-rust
    # With the whole workspace, the libraries have the features of the cached ones.
    CARGO_INCREMENTAL=0 cargo build --target-dir target --workspace "${programs[@]/#/--bin=}"
    mv "${programs[@]/#/target/debug/}" "$2"
    rm -rf "$2/source"
    exit
    ;;
  check) # FOLDER, for cache.sh
    for program in "${programs[@]}"; do "$2/$program" --help; done
    exit
    ;;
esac
git -C "$here" cat-file -e "$commit^{commit}" 2>/dev/null || {
  echo "this clone lacks commit $commit: git fetch --unshallow" >&2
  exit 77
}
"$here/cache.sh" tool skew "$({ echo "$commit"; uname -m; } | "$here/cache.sh" key)" "$here/skew.sh"
