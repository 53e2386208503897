#!/bin/bash
# Reads the files whose paths are in the standard input, and prints a line of JSON for each.
#
#   read.sh LANGUAGE READER <paths
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
case $1 in
  python) exec python3 "$here/python/read.py" "$2" ;;
  node) exec node "$here/node/read.mjs" "$2" ;;
  java) exec java -XX:TieredStopAtLevel=1 -cp "$here/java:$here/java/*" Read "$2" ;;
  go) exec "$here/go/read" "$2" ;;
esac
echo "There is no program in $1" >&2
exit 2
