#!/bin/bash
# Builds cargo-deny once per machine. Prints its path, target/tools/bin/cargo-deny.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
version=0.20.2
case ${1:-} in
  build) # FOLDER, for cache.sh
    echo "Building cargo-deny $version, once: two or three minutes" >&2
    ${CARGO:-cargo} install --locked --quiet --root "$2" "cargo-deny@$version"
    exit
    ;;
  check) # FOLDER, for cache.sh
    "$2/bin/cargo-deny" --version
    exit
    ;;
esac
key=$({ echo "$version"; rustc -vV; } | "$here/cache.sh" key)
folder=$("$here/cache.sh" tool cargo-deny "$key" "$here/deny.sh")
deny=$(cd "$here/.." && pwd)/target/tools/bin/cargo-deny
"$here/cache.sh" link "$folder/bin/cargo-deny" "$deny"
echo "$deny"
