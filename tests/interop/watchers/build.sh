#!/bin/bash
# Builds the files of the watchers' images once, in target/watchers: viper and fsnotify with Go,
# watchdog from PyPI with Debian's Python, nginx and the other servers of the drills from Debian.
# Prints the folder, or the reason why this machine cannot build them.
set -euo pipefail
cd "$(dirname "$0")"
out=$(cd ../../.. && pwd)/target/watchers
mkdir -p "$out"
exec 9>"$out/.lock"; flock 9 # one build at a time
want=$(find . -type f | LC_ALL=C sort | xargs sha256sum | sha256sum)
[ "$(cat "$out/.built" 2>/dev/null)" != "$want" ] || { echo "$out"; exit; }

no() { # REASON…
  echo "$*"
  exit 1
}

apt() { # ARGUMENT… of apt-get
  ../../../hack/apt.sh "$@" >"$out/apt.log" 2>&1 || no "apt-get cannot $*: $(tail -1 "$out/apt.log")"
}

[ "$(id -u)" = 0 ] || no "only a node runs the images of watchers, which needs root"
command -v apt-get >/dev/null && command -v dpkg-deb >/dev/null || no "the images of watchers are made of Debian's packages, and there is no apt-get"
echo "Making the images of viper, watchdog and nginx in target/watchers, once: half a minute" >&2
rm -rf "$out"/{.built,viper,watchdog,nginx,servers,debs}

(cd viper && ../../../../hack/go.sh viper "half a minute" build -trimpath -buildvcs=false -ldflags="-s -w" \
  -o "$out/viper/" . ./fsnotify)

../../../hack/debian-tree.sh "$out/watchdog" python3 gunicorn
if ! python3 -m pip --version >/dev/null 2>&1; then
  echo "Installing for the images of watchers: python3-pip" >&2
  apt install python3-pip
fi
PIP_ROOT_USER_ACTION=ignore python3 -m pip install --quiet --no-compile --no-deps --only-binary :all: --require-hashes \
  --target "$out/watchdog/app" --requirement watchdog/requirements.txt >&2
cp watchdog/main.py gunicorn/shop.py "$out/watchdog/app"
# Without bytecode, each start of gunicorn would compile its modules. An image has no times of files.
chroot "$out/watchdog" /usr/bin/python3 -B -c '
import py_compile, sys, gunicorn.app.wsgiapp, gunicorn.glogging, gunicorn.workers.sync
for module in list(sys.modules.values()):
    if (getattr(module, "__file__", None) or "").endswith(".py"):
        py_compile.compile(module.__file__, invalidation_mode=py_compile.PycInvalidationMode.UNCHECKED_HASH)'

../../../hack/debian-tree.sh "$out/nginx" nginx

# One image stands in for those of all recipes, with their users and paths. It has only the programs
# and their libraries, because packing an image takes the tests long.
all=$out/debs/all
../../../hack/debian-tree.sh "$all" haproxy nginx pgbouncer prometheus redis-server busybox-static
mkdir -p "$out"/servers/{bin,etc/nginx,run,var/{lib,log,cache}/nginx}
install -d -m 1777 "$out"/servers/{tmp,prometheus}
for program in sbin/{haproxy,nginx,pgbouncer} bin/{prometheus,promtool,redis-server,redis-cli}; do
  cp "$all/usr/$program" "$out/servers/bin"
  for library in $(chroot "$all" /bin/busybox env LD_TRACE_LOADED_OBJECTS=1 "/usr/$program" | grep -o '/[^ ]*'); do
    chroot "$all" /bin/busybox cat "$library" | install -D /dev/stdin "$out/servers$library"
  done
done
cp "$all/bin/busybox" "$out/servers/bin"
for applet in sh grep tee sleep; do ln -s busybox "$out/servers/bin/$applet"; done
ln -s ../run "$out/servers/var/run"
echo 'nobody:x:65534:65534::/:' >"$out/servers/etc/passwd"
echo 'nogroup:x:65534:' >"$out/servers/etc/group"
cp nginx/image.conf "$out/servers/etc/nginx/nginx.conf"

rm -rf "$out/debs"
echo "$want" >"$out/.built"
echo "$out"
