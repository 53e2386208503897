#!/bin/bash
# Prints the paths of programs. Those that are not on the PATH come from Debian's packages.
#
#   debian.sh PROGRAM…
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

case ${2:-} in
  build) # PROGRAM build FOLDER, for cache.sh
    cd "$3"
    package=$1
    # promtool has a package of its own only after Debian 12.
    [ "$1" != promtool ] || apt-cache show promtool 2>/dev/null | grep -c ^Version >/dev/null || package=prometheus
    [ "$1" != my_print_defaults ] || package=mariadb-client-core
    "$here/apt.sh" -o APT::Sandbox::User=root download "$package" >&2
    dpkg-deb --fsys-tarfile ./*.deb | tar -x --strip-components 3 "./usr/bin/$1"
    exec rm ./*.deb
    ;;
  check) exec "$3/$1" --version ;;
esac

for program; do
  ! command -v "$program" || continue
  command -v apt-get >/dev/null || { echo "$program is not on the PATH: install it" >&2; exit 1; }
  case $program in
    # These are only unpacked, since their packages would start a service or bring many others.
    prometheus | promtool | docker-registry | my_print_defaults)
      key=$("$here/cache.sh" key </etc/os-release)
      folder=$("$here/cache.sh" tool "$program" "$key" "$here/debian.sh" "$program")
      echo "$folder/$program"
      ;;
    *)
      echo "Installing for the tests: $program" >&2
      "$here/apt.sh" install "$program" >/dev/null
      command -v "$program"
      ;;
  esac
done
