#!/bin/bash
# Installs Debian's Chromium and the packages of package-lock.json, once per machine. Prints the
# folder that has node_modules.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

case ${1:-} in
  build) # FOLDER, for cache.sh
    cp "$here"/package{,-lock}.json "$2"
    cc -shared -fPIC -o "$2/no-netlink.so" "$here/no-netlink.c"
    exec npm ci --prefix "$2" --ignore-scripts --no-audit --no-fund --loglevel error >&2
    ;;
  check) # FOLDER, for cache.sh
    [ -s "$2/no-netlink.so" ]
    exec ls "$2"/node_modules/{axe-core,diff,htm,playwright-core,preact,prettier}/package.json \
      >/dev/null
    ;;
esac

missing=()
# Ubuntu has Chromium only as a snap, and GitHub's runners have Chrome.
command -v chromium >/dev/null || command -v google-chrome >/dev/null ||
  missing+=(chromium fonts-inter fonts-jetbrains-mono)
if [ ${#missing[@]} != 0 ]; then
  echo "Missing for the dashboard's tests (names as in Debian): ${missing[*]}" >&2
  [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null || exit 1
  "$here/../../hack/apt.sh" install "${missing[@]}" >/dev/null
fi
if ! node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)'; then
  echo "The dashboard's tests need Node.js 26 or newer: put one first in PATH" >&2
  exit 1
fi
key=$(cat "$here"/{package-lock.json,no-netlink.c} | "$here/../../hack/cache.sh" key)
"$here/../../hack/cache.sh" tool dashboard "$key" "$here/build.sh"
