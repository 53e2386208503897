#!/bin/bash
# `make compat` after its build: the controls, and then compat.py with these arguments.
set -euo pipefail
cd "$(dirname "$0")/../.."
hack/python.sh -m unittest discover --quiet tests/compat
hack/python.sh tests/compat/compat.py "$@"
