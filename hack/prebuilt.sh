#!/bin/bash
# Fetches prebuilt programs from conda-forge once per machine, and compares them with the checksums
# in prebuilt.txt. Prints their folder. Exits with 77 if this machine lacks micromamba, mamba and
# conda, or if the table has nothing for its platform; callers then build from source.
#
#   prebuilt.sh TOOL      a name from the first column of prebuilt.txt
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
tool=${1:?usage: prebuilt.sh TOOL}
platform=$(uname -s)-$(uname -m)
rows=$(awk -v tool="$tool" -v platform="$platform" '$1 == tool && $2 == platform' "$here/prebuilt.txt")
conda=$(command -v micromamba || command -v mamba || command -v conda || true)

case ${2:-} in
  build) # FOLDER, for cache.sh
    mapfile -t packages < <(awk '{print $3}' <<<"$rows" | sort -u)
    echo "Fetching ${packages[*]}, once" >&2
    "$conda" create --quiet --yes --no-deps --override-channels --channel conda-forge \
      --prefix "$3/packages" "${packages[@]}"
    while read -r _ _ _ program _; do cp "$3/packages/bin/$program" "$3"; done <<<"$rows"
    exec rm -r "$3/packages"
    ;;
  check) # FOLDER, for cache.sh
    cd "$3"
    awk '{print $5 "  " $4}' <<<"$rows" | sha256sum --check --quiet
    exit
    ;;
esac

[ -n "$rows" ] || { echo "There is no prebuilt $tool for $platform" >&2; exit 77; }
[ -n "$conda" ] || { echo "With micromamba, mamba or conda, $tool would need no build" >&2; exit 77; }
"$here/cache.sh" tool "prebuilt-$tool" "$("$here/cache.sh" key <<<"$rows")" "$here/prebuilt.sh" "$tool"
