#!/bin/bash
# Plants bugs in a copy of the sources, and prints how many seeds the simulator needs for each.
# Fails if one is not found within SEEDS (500).
#
#   planted.sh            all of planted/, in one build: NAME.patch is active with PLANT_NAME=1
#   planted.sh PATCH…     any other patches, as `git diff` writes them, in a build each
#   planted.sh --check    only checks that those of planted/ still apply
#
# A line `Scenario: NAME` in a patch saves time: the seeds of other scenarios count, but do not run.
# A line `From: SEED` says where the search begins. PROFILE=dev builds less, and searches slower.
set -euo pipefail
root=$(realpath "$(dirname "$0")/../..")
copy=$root/target/planted own=("$root"/tests/simulator/planted/*.patch) missed=0
# The packages of `make simulate`, so that libraries have the same features.
if [ "${PROFILE:-}" = dev ]; then
  programs=$root/target/debug selection=(--workspace --exclude quorate-demo --exclude quorate-bench)
else
  programs=$root/target/soak
  selection=(--profile soak -p quorate-operator -p quorate-sidecar -p quorate-faults -p quorate-simulator)
fi
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

plant() { # PATCH…
  find "$stage" -mindepth 1 -delete
  tar -C "$root" --exclude=./target --exclude=./.git -c . | tar -C "$stage" -x
  for patch; do
    GIT_CEILING_DIRECTORIES=$(dirname "$stage") git -C "$stage" apply --unidiff-zero <"$patch" ||
      { echo "$patch no longer applies: adapt it to the line that has changed" >&2; exit 1; }
  done
}

compile() { # PROGRAM
  cargo build --quiet --target-dir "$root/target" --bin "$1" "${selection[@]}"
}

build() {
  # The copy shares the built libraries. Under another version and name, nothing of it can be
  # mistaken for a build of the real sources.
  sed -i 's/^\(version = ".*\)"/\1+planted"/' "$stage/Cargo.toml"
  sed -i 's/^name = "simulator"/name = "planted"/' "$stage/tests/simulator/Cargo.toml"
  # Cargo goes by the times of files, so only those that differ are written.
  (cd "$stage" && find . -type f) | while read -r file; do
    cmp -s "$stage/$file" "$copy/$file" || install -D "$stage/$file" "$copy/$file"
  done
  (cd "$copy" && compile planted)
}

search() { # PATCH CONTROL: the program without the bug
  local name variable scenario found seed
  name=$(basename "$1" .patch) && variable=PLANT_${name//-/_}
  mapfile -t scenario < <(sed -n 's/^Scenario: /--scenario=/p' "$1")
  mapfile -t -O 1 scenario < <(sed -n 's/^From: /--from=/p' "$1")
  found=$(env "${variable^^}=1" "$programs/planted" --fail-fast --seeds "${SEEDS:-500}" \
    "${scenario[@]}" | sed -n 's/^seed \([0-9]*\) ([a-z]*) violates \([^:]*\):.*/\1 \2/p' || true)
  seed=${found%% *}
  if [ -z "$found" ]; then
    echo "| $name | NOT FOUND | |"
    missed=$((missed + 1))
  elif ! "$programs/$2" --from "$seed" --seeds 1 >/dev/null; then
    echo "| $name | seed $seed fails without it too | |"
    missed=$((missed + 1))
  else
    echo "| $name | $((seed + 1)) | $(cut -d' ' -f2 <<<"$found" | paste -sd' ') |"
  fi
}

[ "${1:-}" != --check ] || { plant "${own[@]}"; exit; }
printf '| Bug | Seeds to find it | Checks |\n|---|---|---|\n'
if [ $# = 0 ]; then
  plant "${own[@]}"
  build
  for one in "${own[@]}"; do search "$one" planted; done
else
  (cd "$root" && compile simulator)
fi
for one; do
  plant "$one"
  build
  search "$one" simulator
done
[ $missed = 0 ]
