#!/bin/bash
# Prints a folder with Debian's Java and the compiled Watch.java.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
hack=$here/../../../../hack

case ${1:-} in
  build) # FOLDER, for cache.sh
    command -v javac >/dev/null || { echo "missing: javac (Debian: default-jdk-headless)" >&2; exit 1; }
    "$hack/debian-tree.sh" "$2" default-jre-headless >&2
    rm -rf "${2:?}"/usr/share/{doc,man,locale}
    exec javac --release 17 -d "$2/app" "$here/Watch.java"
    ;;
  check) exec test -e "$2/app/Watch.class" ;; # FOLDER, for cache.sh
esac

key=$({ cat "$here"/*.{sh,java} /etc/os-release; uname -m; } | "$hack/cache.sh" key)
"$hack/cache.sh" tool java-watcher-image "$key" "$here/build.sh"
