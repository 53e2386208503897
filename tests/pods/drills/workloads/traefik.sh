#!/bin/bash
# Builds the files of an image with conda-forge's Traefik once, and prints their folder.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../../.." && pwd)

case ${1:-} in
  build) # FOLDER, for cache.sh
    command -v micromamba >/dev/null || { echo "missing: micromamba, for Traefik" >&2; exit 1; }
    echo "Making the image of Traefik, once"
    micromamba create --yes --quiet --prefix "$2/all" --channel conda-forge traefik=3.7
    # Without its symbols, packing the image takes less time.
    install -D --strip "$2/all/bin/traefik" "$2/image/bin/traefik"
    # The program needs no library, but the loader.
    loader=$(readelf --program-headers "$2/image/bin/traefik" | sed -n 's/.*interpreter: \(.*\)]/\1/p')
    install -D "$loader" "$2/image$loader"
    exec rm -r "$2/all"
    ;;
  check) exec "$2/image/bin/traefik" version ;; # FOLDER, for cache.sh
esac

key=$("$root/hack/cache.sh" key <"$0")
folder=$("$root/hack/cache.sh" tool traefik "$key" "$0")
echo "$folder/image"
