#!/bin/bash
# Installs schemathesis and openapi-python-client from PyPI, once per machine. Prints the folder,
# for PYTHONPATH.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

case ${1:-} in
  build) # FOLDER, for cache.sh
    echo "Installing schemathesis and openapi-python-client, once: half a minute" >&2
    PIP_ROOT_USER_ACTION=ignore exec python3 -m pip install --quiet --no-deps --only-binary :all: \
      --target "$2" --requirement "$here/requirements.txt"
    ;;
  check) # FOLDER, for cache.sh
    PYTHONPATH=$2 exec python3 -S -c 'import jsonschema_rs, pydantic_core'
    ;;
esac

key=$({ cat "$here"/{build.sh,requirements.txt}; python3 --version; } | "$here/../../../hack/cache.sh" key)
"$here/../../../hack/cache.sh" tool openapi "$key" "$here/build.sh"
