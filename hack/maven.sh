#!/bin/bash
# Runs Maven, and prints its output only if it fails. As root on Debian, it first installs Maven
# and a JDK if they are missing.
#
#   maven.sh ARGUMENT…
set -euo pipefail
if ! command -v mvn >/dev/null || ! command -v javac >/dev/null; then
  echo "missing: Maven and a JDK 17 or newer (Debian: maven default-jdk-headless)" >&2
  [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null || exit 1
  "$(dirname "$0")/apt.sh" install maven default-jdk-headless >/dev/null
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
