#!/bin/bash
# Runs Maven, and prints its output only if it fails.
#
#   maven.sh ARGUMENT…
set -euo pipefail
if ! command -v mvn >/dev/null || ! command -v javac >/dev/null; then
  echo "missing: Maven 3.10 and a JDK 25 or newer: put mvn and javac on the PATH" >&2
  exit 1
fi
# A short run gains nothing from the optimizing compiler.
export MAVEN_OPTS="-XX:TieredStopAtLevel=1 ${MAVEN_OPTS:-}"
# Maven does not repeat a failed download.
for _ in 1 2 3; do
  output=$(mvn --batch-mode --no-transfer-progress --update-snapshots "$@" 2>&1) && exit
  [[ $output == *"Could not transfer"* ]] || break
done
tail -40 <<<"$output" >&2
exit 1
