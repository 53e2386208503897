#!/bin/bash
# Unpacks Debian's packages into a folder, with all that they need, whatever this machine has.
# Prints the reason if it cannot.
#
#   debian-tree.sh FOLDER PACKAGE…
set -euo pipefail
debs=$(mktemp -d)
trap 'rm -r "$debs"' EXIT

mkdir -p "$debs/partial" "$1"/usr/{bin,sbin,lib,lib64}
: >"$debs/nothing"
"$(dirname "$0")/apt.sh" -o Dir::State::status="$debs/nothing" -o Dir::Cache::archives="$debs" \
  -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= -o APT::Sandbox::User=root \
  --download-only install "${@:2}" >"$debs/log" 2>&1 || {
  echo "apt-get cannot download ${*:2}: $(tail -1 "$debs/log")"
  exit 1
}
for folder in bin sbin lib lib64; do ln -s usr/$folder "$1/$folder"; done
for package in "$debs"/*.deb; do
  dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink -C "$1"
done
