#!/bin/sh
# The application's check of new files: `check.sh VERSION`. It accepts formats up to its version.
# Only one pod can use the disk exclusively, so the check of a second pod fails.
file=$QUORATE_STAGED/app.yaml
[ "$(sed -n 's/^format: //p' "$file")" -le "$1" ] || exit 1
if grep -qx 'disk: exclusive' "$file"; then
  mkdir "$QUORATE_STAGED/../../../disk-is-taken" || exit 2
fi
