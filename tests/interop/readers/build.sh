#!/bin/bash
# Installs the readers once per machine: libraries of Python, Node.js, Java and Go from their
# package registries, with a program for each language. Prints the folder with `read.sh`, which
# starts them.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
jars=(org.yaml:snakeyaml:2.7 org.springframework.boot:spring-boot:4.2.1
  org.springframework:spring-{core,beans,context}:7.1.1 commons-logging:commons-logging:1.4.0)

quiet() { # COMMAND…
  local log status=0
  log=$(mktemp)
  "$@" >"$log" 2>&1 || { status=$?; tail -40 "$log" >&2; }
  rm "$log"
  return $status
}

again() { # COMMAND…: Maven does not repeat a failed download
  "$@" || "$@" || "$@"
}

case ${1:-} in
  build) # FOLDER, for cache.sh
    echo "Installing readers of YAML, TOML, INI, properties and .env, once: one minute" >&2
    cp -r "$here"/{read.sh,python,node,java} "$2"
    PIP_ROOT_USER_ACTION=ignore quiet python3 -m pip install --no-deps --only-binary :all: \
      --require-hashes --target "$2/python" --requirement "$here/python/requirements.txt"
    quiet npm ci --prefix "$2/node" --engine-strict --ignore-scripts --no-audit --no-fund
    node "$2/node/suite.mjs" >"$2/yaml-test-suite.jsonl"
    for jar in "${jars[@]}"; do
      quiet again mvn --quiet --batch-mode --update-snapshots dependency:copy \
        "-Dartifact=$jar" "-DoutputDirectory=$2/java"
    done
    quiet javac -encoding UTF-8 -cp "$2/java/*" -d "$2/java" "$here"/java/*.java
    cd "$here/go"
    ../../../../hack/go.sh "the readers' program in Go" "half a minute" build -trimpath -ldflags="-s -w" \
      -o "$2/go/read" .
    exit
    ;;
  check) # FOLDER, for cache.sh
    for program in "python PyYAML" "node yaml" "java SnakeYAML" "go kubelet"; do
      # shellcheck disable=SC2086
      "$2/read.sh" $program </dev/null
    done
    exit
    ;;
esac

for program in python3 node npm javac mvn go; do
  command -v $program >/dev/null && continue
  echo "The readers of files need $program: docs/development/building.md has its version" >&2
  exit 1
done
"$here/../../../hack/debian.sh" jq >/dev/null
key=$({
  find "$here" -type f | LC_ALL=C sort | xargs cat
  python3 --version
  node --version
  javac -version
  go env GOVERSION GOOS GOARCH
} 2>&1 | "$here/../../../hack/cache.sh" key)
"$here/../../../hack/cache.sh" tool readers "$key" "$here/build.sh"
