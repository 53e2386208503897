#!/bin/bash
# Runs the README's two commands in a new clone with empty caches, because a warm machine hides a
# missing step. Prints their times. Only the toolchains and the system's packages are reused.
#
#   fresh.sh [FOLDER]     a folder that stays afterwards, instead of a temporary one
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
if [ $# = 0 ]; then
  work=$(mktemp -d)
  trap 'chmod -R u+w "$work"; rm -rf "$work"' EXIT
else
  work=$(mkdir "$1" && realpath "$1")
fi
git clone --quiet "$root" "$work/quorate"
mkdir "$work/cargo"
# It may name the mirror of a registry.
settings=${CARGO_HOME:-$HOME/.cargo}/config.toml
[ ! -e "$settings" ] || cp "$settings" "$work/cargo"
export QUORATE_CACHE=$work/cache CARGO_HOME=$work/cargo CONDA_PKGS_DIRS=$work/conda \
  GOCACHE=$work/go-build GOMODCACHE=$work/go-modules
unset MAKEFLAGS MFLAGS MAKELEVEL KUBECONFIG KUBEBUILDER_ASSETS HELM PROFILE TEST ACT KEEP

cd "$work/quorate"
for goal in demo test; do
  start=$SECONDS cpu=$(hack/cpu-seconds.sh)
  make $goal
  times+=("make $goal: $((SECONDS - start)) s, and $(($(hack/cpu-seconds.sh) - cpu)) CPU seconds")
done
printf '%s\n' '' "${times[@]}"
