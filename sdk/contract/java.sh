#!/bin/bash
# Builds the client for Java and its driver, once for each state of their sources. Prints the
# folder, which has the driver's classes, the client's jar and its libraries. The jars of sources and
# Javadoc are in its subfolder `attached`.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
hack=$here/../../hack
client=$here/../java

case ${1:-} in
  build) # FOLDER, for cache.sh
    mkdir "$2/source"
    cp -r "$client"/{pom.xml,src} "$2/source"
    "$hack/maven.sh" --file "$2/source" -Dmaven.compiler.failOnWarning package \
      org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies "-DoutputDirectory=$2"
    mkdir "$2/attached"
    mv "$2"/source/target/*-{sources,javadoc}.jar "$2/attached"
    mv "$2"/source/target/*.jar "$2"
    rm -r "$2/source"
    # A program that does not use ShedLock must run without it.
    mkdir "$2/shedlock"
    mv "$2"/{shedlock,slf4j}-*.jar "$2/shedlock"
    exec javac -J-XX:TieredStopAtLevel=1 -encoding UTF-8 -cp "$2/*:$2/shedlock/*" -d "$2" "$here"/*.java
    ;;
  check) exec test -f "$2/Driver.class" ;;
esac

key=$(find "$client"/{pom.xml,src} "$here"/*.java "$0" -type f -print0 | LC_ALL=C sort -z |
  xargs -0 cat | "$hack/cache.sh" key)
"$hack/cache.sh" tool java-client "$key" "$here/java.sh"
