#!/bin/bash
# Checks the JSON Schemas of crds/schemas with the language server that editors use for YAML.
set -euo pipefail
cd "$(dirname "$0")"
NODE_PATH=$(./build.sh)/node_modules
export NODE_PATH
exec node --test-reporter=spec schemas.test.js
