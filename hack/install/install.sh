#!/bin/bash
# `make install`: builds Quorate, and installs it in the cluster of the current context. With the
# argument `plugin`, it installs only that. docs/install.md describes the variables.
# The scripts of this folder must run in the bash 3.2 of macOS, with BSD tools.
set -euo pipefail
cd "$(dirname "$0")/../.."
export PROFILE=${PROFILE:-clone}
problems=0

problem() { # TEXT…
  echo "$*" >&2
  problems=$((problems + 1))
}

fail() { # TEXT…
  echo "$*" >&2
  exit 1
}

stop_at_problems() {
  [ "$problems" = 0 ] || fail "Nothing was built or changed."
}

has() { # PROGRAM
  command -v "$1" >/dev/null
}

step() { # TEXT
  printf '\n[%d:%02d] %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$1"
}

confirm() {
  local answer=
  [ "${YES:-}" != 1 ] || return 0
  printf 'Continue? [y/N] '
  read -r answer || echo
  case $answer in
    y | Y | yes) ;;
    *) fail "Nothing was built or changed. YES=1 installs without asking." ;;
  esac
}

. hack/install/cluster.sh
. hack/install/build.sh
. hack/install/delivery.sh
. hack/install/chart.sh

need_compilers
if [ "${1:-}" = plugin ]; then
  stop_at_problems
  install_plugin
  exit
fi
need_clients
need_one_kubeconfig
commit=$(git rev-parse --verify HEAD) ||
  problem "missing: a clone made by git, because its commit names the images"
stop_at_problems

read_cluster
read_release
choose_builder
choose_delivery
stop_at_problems
name_images
try_chart
stop_at_problems

cat <<END
This will $action Quorate in the context $context, in the namespace $NAMESPACE.
  Images: built by $builder for linux/$architecture, and $destination
    $(repository_of operator)
    $(repository_of sidecar)
  Plugin: $PLUGIN
END
[ -z "$registry" ] || echo "Create both repositories first if a push does not, as in Amazon ECR."
warn_of_little_memory
confirm

step "1/4 Building. The first build compiles about 300 crates, and the last ones take longest"
build_all
step "2/4 Delivering the images with the tag $tag"
deliver operator
deliver sidecar
step "3/4 Installing the chart, and waiting for the operator"
install_chart
step "4/4 Checking the installation, and starting one pod with a sidecar"
check_installation
step "Quorate runs in the context $context. Continue with docs/get-started.md."
