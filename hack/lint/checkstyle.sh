#!/bin/bash
# Runs Checkstyle with Google's rules on files. Installs it once per machine.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

case ${1:-} in
  build) # FOLDER, for cache.sh
    exec "$here/../maven.sh" --file "$here/checkstyle.pom.xml" validate \
      org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies "-DoutputDirectory=$2"
    ;;
  check) exec java -cp "$2/*" com.puppycrawl.tools.checkstyle.Main --version ;;
esac

key=$("$here/../cache.sh" key <"$here/checkstyle.pom.xml")
folder=$("$here/../cache.sh" tool checkstyle "$key" "$here/checkstyle.sh")
exec java -XX:TieredStopAtLevel=1 -Dorg.checkstyle.google.severity=error -cp "$folder/*" \
  "-Dorg.checkstyle.google.suppressionfilter.config=$here/checkstyle.suppressions.xml" \
  com.puppycrawl.tools.checkstyle.Main -c /google_checks.xml "$@"
