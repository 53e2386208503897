#!/bin/bash
# Prints a folder with this machine's Python and Debian's wget, which stands in for the tutorial's
# image. Debian's Python is too old for the client.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
hack=$here/../../../hack

case ${1:-} in
  build) # FOLDER, for cache.sh
    "$hack/debian-tree.sh" "$2" libc6 busybox-static >&2
    ln -s busybox "$2/usr/bin/wget"
    program=$(python3 -c 'import os, sys; print(os.path.realpath(sys.executable))')
    library=$(python3 -c 'import os; print(os.path.dirname(os.path.realpath(os.__file__)))')
    # Each megabyte costs the tests time when they pack the image.
    rm -rf "${2:?}"/usr/{share,lib/*/gconv}
    strip -o "$2/usr/bin/python3" "$program"
    tar -c -C "$(dirname "$library")" --exclude={site-packages,test,__pycache__,'config-*'} \
      --exclude={ensurepip,idlelib,'*tkinter*','*sqlite*','*curses*','_test*'} \
      "$(basename "$library")" | tar -x -C "$2/usr/lib"
    modules=$(cd "$2/usr/lib/$(basename "$library")" && printf '%s\n' lib-dynload/*.so)
    (cd "$library" && xargs ldd "$program" <<<"$modules") | awk '$3 ~ /^\// { print $3 }' | sort -u |
      while read -r needed; do
        compgen -G "$2/usr/lib/*/${needed##*/}" >/dev/null || cp "$needed" "$2/usr/lib"
      done
    exit
    ;;
  check) # FOLDER, for cache.sh
    exec chroot "$2" /usr/bin/python3 -B -c 'import asyncio, ctypes, http.server, json'
    ;;
esac

if ! python3 -c 'import sys; sys.exit(sys.version_info < (3, 15))'; then
  echo "The tutorial's test needs Python 3.15 or newer: put its python3 first in PATH" >&2
  exit 1
fi
key=$({ cat "$0" /etc/os-release; python3 --version; uname -m; } | "$hack/cache.sh" key)
"$hack/cache.sh" tool python-image "$key" "$here/python.sh"
