#!/bin/bash
# run.sh SCRIPT: runs a script of this folder. It needs the paths KUBECONFIG (a cluster to throw
# away, with an operator), KUBECTL and PLUGIN, which `with-operator` of tests/harness sets.
set -euo pipefail
cd "$(dirname "$0")"
NODE_PATH=$(./build.sh)/node_modules
CHROMIUM=$(command -v chromium || command -v google-chrome)
export NODE_PATH CHROMIUM
exec node --test-reporter=spec "$@"
