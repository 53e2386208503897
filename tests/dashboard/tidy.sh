#!/bin/bash
# Copies the libraries of package-lock.json to cli/web/vendor, and formats the dashboard's files.
# With --check, only fails if that would change something.
set -euo pipefail
cd "$(dirname "$0")/../.."
mode=${1:---write}
modules=$(tests/dashboard/build.sh)/node_modules

# Browsers import by path, and source maps are not shipped.
library() { sed -e 's|from"preact"|from"./preact.js"|' -e '/^\/\/# sourceMappingURL/d' "$modules/$1"; }
vendor() { # NAME
  if [ "$mode" = --check ]; then cmp - "cli/web/vendor/$1"; else cat >"cli/web/vendor/$1"; fi
}

library preact/dist/preact.mjs | vendor preact.js
library preact/hooks/dist/hooks.mjs | vendor hooks.js
library htm/dist/htm.mjs | vendor htm.js
(echo '/* eslint-disable */' && library diff/dist/diff.min.js) | vendor diff.js
(cd "$modules" && tail -n +1 {preact,htm,diff}/LICENSE) | vendor LICENSES.txt
# Templates are wrapped by hand: unlike HTML, htm drops the space at a line break.
node "$modules/prettier/bin/prettier.cjs" "$mode" --print-width 100 --log-level warn \
  --embedded-language-formatting off cli/web/*.{js,css,html} cli/web/views tests/dashboard/*.js \
  tests/interop/editors/*.js
