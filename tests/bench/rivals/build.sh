#!/bin/bash
# Installs a rival of `make bench RIVALS=1` once per machine, from its own package. Prints its
# folder, in which the file `version` says what it is.
#
#   build.sh client-go | consul-template | etcd | k8s-sidecar | redis | reloader | zookeeper
set -euo pipefail
cd "$(dirname "$0")"
rival=${1:?name a rival} out=${3:-}

need() { # PROGRAM
  command -v "$1" >/dev/null || { echo "$rival needs $1, which is not on the PATH" >&2; exit 1; }
}

conda() { # PACKAGE…
  need micromamba
  micromamba create --quiet --yes --prefix "$out/conda" --override-channels --channel conda-forge "$@" >&2
}

# With the flags and the library versions of tests/cluster, most packages are compiled already.
go_build() { # NAME PACKAGE
  (cd go && ../../../../hack/go.sh "$rival" "a minute" build -trimpath -buildvcs=false \
    -gcflags=all=-dwarf=false -ldflags="-s -w" -o "$out/$1" "$2")
}

module() { # PATH: prints its version
  awk -v path="$1" '$1 == path && NF > 1 {print substr($2, 2); exit}' go/go.mod
}

install() { # prints the version
  case $rival in
    client-go)
      go_build clients .
      module k8s.io/client-go ;;
    etcd)
      go_build clients .
      module go.etcd.io/etcd/client/v3 ;;
    redis)
      conda redis-server=8.8.0
      go_build clients .
      echo "8.8.0, redsync $(module github.com/go-redsync/redsync/v4)" ;;
    reloader)
      go_build reloader github.com/stakater/Reloader
      module github.com/stakater/Reloader ;;
    consul-template)
      conda consul=1.7.3
      go_build consul-template github.com/hashicorp/consul-template
      echo "$(module github.com/hashicorp/consul-template), Consul 1.7.3" ;;
    zookeeper)
      cp zookeeper/pom.xml "$out"
      ../../../hack/maven.sh --file "$out/pom.xml" validate \
        org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies "-DoutputDirectory=$out"
      javac -cp "$out/*" -d "$out" zookeeper/Clients.java
      echo "3.10.0, Curator 5.9.0" ;;
    k8s-sidecar)
      # It is released only as an image, so this takes the source of the release.
      git clone --quiet --no-checkout "${K8S_SIDECAR_GIT:-https://github.com/kiwigrid/k8s-sidecar}" "$out/source"
      git -C "$out/source" checkout --quiet a61c7ac31c826c5e35efe53fbbcae93e1791799f
      conda python=3.13 pip
      PIP_ROOT_USER_ACTION=ignore "$out/conda/bin/python" -m pip install --quiet "$out/source" >&2
      echo "2.10.1, Python 3.13" ;;
    *)
      echo "there is no rival $rival" >&2
      exit 2 ;;
  esac
}

case ${2:-} in # build and check are for cache.sh
  build) install >"$out/version" ;;
  check) [ -s "$out/version" ] ;;
  *) ../../../hack/cache.sh tool "rival-$rival" "$(cat build.sh go/* zookeeper/* | ../../../hack/cache.sh key)" "$PWD/build.sh" "$rival" ;;
esac
