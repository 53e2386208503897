#!/bin/bash
# Installs or downloads Debian's packages for the tests, and removes none. One at a time, because
# apt-get fails while another one fetches the lists of packages.
#
#   apt.sh ARGUMENT…     of apt-get, such as `install jq`
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exec 9>>"$("$here/cache.sh" folder)/.apt.lock"; flock 9

get() { # ARGUMENT…: the lock is not for services that a package starts
  DEBIAN_FRONTEND=noninteractive apt-get -qq -y -o DPkg::Lock::Timeout=120 -o Acquire::Retries=3 \
    --no-install-recommends --no-remove "$@" 9>&-
}

get "$@" && exit
# The lists are missing or old, or this machine's own updates are just fetching them.
for pause in 0 30; do
  sleep $pause
  get update && get "$@" && exit
done
exit 1
