#!/bin/bash
# Installs yaml-language-server from npm, once per machine. Prints the folder that has node_modules.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

case ${1:-} in
  build) # FOLDER, for cache.sh
    cp "$here"/package{,-lock}.json "$2"
    exec npm ci --prefix "$2" --engine-strict --ignore-scripts --no-audit --no-fund --loglevel error >&2
    ;;
  check) # FOLDER, for cache.sh
    exec test -s "$2/node_modules/yaml-language-server/bin/yaml-language-server"
    ;;
esac

key=$("$here/../../../hack/cache.sh" key <"$here/package-lock.json")
"$here/../../../hack/cache.sh" tool editors "$key" "$here/build.sh"
