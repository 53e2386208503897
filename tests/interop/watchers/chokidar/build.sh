#!/bin/bash
# Prints a folder with Debian's Node.js, chokidar from npm, and the programs beside this script.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
hack=$here/../../../../hack

case ${1:-} in
  build) # FOLDER, for cache.sh
    "$hack/debian-tree.sh" "$2" nodejs >&2
    # Each megabyte costs the tests time when they pack the image.
    rm -rf "${2:?}"/usr/{share/{doc,man,locale},lib/*/{gconv,libicutu*,libicuio*,libicutest*}}
    mkdir "$2/app"
    cp "$here"/*.{js,json} "$2/app"
    npm=$("$hack/debian.sh" npm)
    exec "$npm" ci --prefix "$2/app" --ignore-scripts --no-audit --no-fund --silent
    ;;
  check) # FOLDER, for cache.sh
    exec chroot "$2" /usr/bin/node --version
    ;;
esac

key=$({ cat "$here"/*.{sh,js,json} /etc/os-release; uname -m; } | "$hack/cache.sh" key)
"$hack/cache.sh" tool chokidar-image "$key" "$here/build.sh"
