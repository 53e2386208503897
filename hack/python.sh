#!/bin/bash
# Runs Python with the packages of requirements.txt, which it installs once per machine.
#
#   python.sh ARGUMENT…      such as `-m ruff format FILE`
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

case ${1:-} in
  build) # FOLDER, for cache.sh
    echo "Installing ruff, mypy and PyYAML, once" >&2
    PIP_ROOT_USER_ACTION=ignore exec python3 -m pip install --quiet --no-deps --only-binary :all: \
      --target "$2" --requirement "$here/requirements.txt"
    ;;
  check) # FOLDER, for cache.sh
    PYTHONPATH=$2 exec python3 -S -c 'import mypy, ruff, yaml'
    ;;
esac

key=$({ cat "$here/requirements.txt"; python3 --version; uname -m; } | "$here/cache.sh" key)
folder=$("$here/cache.sh" tool python "$key" "$here/python.sh")
PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$folder PATH=$folder/bin:$PATH exec python3 "$@"
