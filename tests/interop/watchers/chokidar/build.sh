#!/bin/bash
# Prints a folder with this machine's Node.js, chokidar from npm, and the programs beside this
# script. Debian's Node.js is too old for chokidar.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
hack=$here/../../../../hack

case ${1:-} in
  build) # FOLDER, for cache.sh
    program=$(node --print process.execPath)
    mkdir -p "$2"/{app,usr/bin}
    # Each megabyte costs the tests time when they pack the image.
    strip -o "$2/usr/bin/node" "$program"
    ldd "$program" | awk '$3 ~ /^\// { print $3 }' | xargs install --strip -D -t "$2/usr/lib"
    ldd "$program" | awk '$1 ~ /^\// { print $1 }' | xargs -I {} install -D {} "$2{}"
    cp "$here"/*.{js,json} "$2/app"
    exec npm ci --prefix "$2/app" --engine-strict --ignore-scripts --no-audit --no-fund --loglevel error
    ;;
  check) # FOLDER, for cache.sh
    exec chroot "$2" /usr/bin/node --version
    ;;
esac

command -v npm >/dev/null || { echo "missing: npm, for chokidar: install Node.js 26 or newer" >&2; exit 1; }
key=$({ cat "$here"/*.{sh,js,json} /etc/os-release; node --version; uname -m; } | "$hack/cache.sh" key)
"$hack/cache.sh" tool chokidar-image "$key" "$here/build.sh"
