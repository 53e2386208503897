#!/bin/bash
# Runs ESLint with eslint.config.js on files below the working directory. Installs it once per
# machine.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
files=("$here"/{package.json,package-lock.json,eslint.config.js})

case ${1:-} in
  build) # FOLDER, for cache.sh
    cp "${files[@]}" "$2"
    exec npm ci --prefix "$2" --engine-strict --ignore-scripts --no-audit --no-fund --loglevel error
    ;;
  check) exec "$2/node_modules/.bin/eslint" --version ;;
esac

command -v npm >/dev/null || { echo "missing: npm, for ESLint: install Node.js 26 or newer" >&2; exit 1; }
key=$(cat "${files[@]}" | "$here/../cache.sh" key)
folder=$("$here/../cache.sh" tool eslint "$key" "$here/eslint.sh")
exec "$folder/node_modules/.bin/eslint" --config "$folder/eslint.config.js" --max-warnings 0 "$@"
