#!/bin/bash
# Builds the files of an image with Debian's etcd and PostgreSQL once, and prints their folder.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../../.." && pwd)

case ${1:-} in
  build) # FOLDER, for cache.sh
    echo "Making the image of etcd and PostgreSQL, once"
    all=$2/all image=$2/image
    "$root/hack/debian-tree.sh" "$all" etcd-server etcd-client postgresql busybox-static
    postgresql=$(cd "$all" && echo usr/lib/postgresql/*)
    mkdir -p "$image"/{bin,etc}
    # Only the programs and their libraries, because packing an image takes long.
    for program in usr/bin/{etcd,etcdctl} "$postgresql"/bin/{postgres,initdb,pg_isready}; do
      install -D "$all/$program" "$image/$program"
      ln -s "/$program" "$image/bin"
      for library in $(chroot "$all" /bin/busybox env LD_TRACE_LOADED_OBJECTS=1 "/$program" | grep -o '/[^ ]*'); do
        chroot "$all" /bin/busybox cat "$library" | install -D /dev/stdin "$image$library"
      done
    done
    (cd "$all" && cp -a --parents "$postgresql"/lib/{plpgsql,dict_snowball}.so usr/share/postgresql "$image")
    cp "$all/bin/busybox" "$image/bin"
    for applet in chown grep rm seq sh sleep touch wget; do ln -s busybox "$image/bin/$applet"; done
    echo 'nobody:x:65534:65534::/:' >"$image/etc/passwd"
    exec rm -r "$all"
    ;;
  check) exec chroot "$2/image" /bin/postgres --version ;; # FOLDER, for cache.sh
esac

key=$(cat "$0" /etc/os-release | "$root/hack/cache.sh" key)
folder=$("$root/hack/cache.sh" tool databases "$key" "$0")
echo "$folder/image"
