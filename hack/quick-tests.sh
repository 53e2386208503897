#!/bin/bash
# `make test` after its build: runs the quick tests and the tour, and names what is left out.
#
#   quick-tests.sh BUILD ARGUMENT…     the folder of the programs, and more arguments of the runner
set -euo pipefail
cd "$(dirname "$0")/.."
build=$1
shift
left_out=(
  # The guides and the latest release's pages take long, and the health checks need Lua.
  readme:: released:: first_hour:: health_checks::
  # Random searches.
  _histories:: replay::noise:: counters_stay_exact_while_members_change
  redlock_never_has_two_holders beyond_the_drift_limit
  # Crowds and large inputs, which need optimized libraries.
  crowds:: takeover:: tenants:: hostile:: queue::consumers:: costly_configs 100_000_keys
  a_thousand_publications equally_often
)

if ! why_no_node=$(tests/cluster/node.sh check); then
  echo "No real pods can run here ($why_no_node), so the demo shows the main features."
  KUBECONFIG='' KEEP='' ACT='' "$build/demo"
  no_pods="  everything with real pods: $why_no_node"$'\n'
fi

options=(--threads 2 --threads quorate-tour=3 --long 'quorate-tour it')
for name in "${left_out[@]}"; do options+=(--skip "$name"); done
status=0
"$build/suite" "${options[@]}" --report target/suite/quick.json --skipped target/skipped "$@" ||
  status=$?

cat <<END

Left out:
${no_pods:-}  make test-all   the other end-to-end tests, chart and policies, guides, drills, the dashboard, the
                  Python and Go clients, file readers, random searches, crowds and large inputs,
                  examples in comments, simulator, models, twins and fault rounds
  make compat     the interfaces of the latest release, and the stored data of all releases
  make check      formatting, linters and links
  make soak       more seeds and applications, long random searches, and outages in real time
END
[ $status = 0 ] || printf '\nThe tests have FAILED, as listed above.\n'
exit $status
