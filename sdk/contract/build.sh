#!/bin/bash
# Installs requirements.txt from PyPI, once per machine. Prints the folder, for PYTHONPATH.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cache=$here/../../hack/cache.sh

case ${1:-} in
  build) # FOLDER, for cache.sh
    PIP_ROOT_USER_ACTION=ignore exec python3 -m pip install --quiet --no-deps --only-binary :all: \
      --target "$2" --requirement "$here/requirements.txt"
    ;;
  check) # FOLDER, for cache.sh
    PYTHONPATH=$2 exec python3 -S -c 'import gevent.monkey, gunicorn'
    ;;
esac

key=$({ cat "$here/requirements.txt"; python3 --version; uname -m; } | "$cache" key)
"$cache" tool gunicorn "$key" "$here/build.sh"
