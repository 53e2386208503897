#!/bin/bash
# Builds mdBook once per machine. Prints its path, target/tools/bin/mdbook.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
version=0.5.4
case ${1:-} in
  build) # FOLDER, for cache.sh
    echo "Building mdBook $version, once: one or two minutes" >&2
    # Without optimization, it builds in half the time and needs two seconds for the book.
    ${CARGO:-cargo} install --locked --quiet --debug --root "$2" --no-default-features \
      --features search "mdbook@$version"
    exit
    ;;
  check) # FOLDER, for cache.sh
    "$2/bin/mdbook" --version
    exit
    ;;
esac
key=$({ echo "$version"; rustc -vV; } | "$here/cache.sh" key)
folder=$("$here/cache.sh" tool mdbook "$key" "$here/mdbook.sh")
mdbook=$(cd "$here/.." && pwd)/target/tools/bin/mdbook
"$here/cache.sh" link "$folder/bin/mdbook" "$mdbook"
echo "$mdbook"
