#!/bin/bash
# Runs the property tests, the models and the end-to-end tests with faults a hundred times as long
# as usual. `make soak` builds them. Prints the seed. QUORATE_SEED repeats a run.
#
#   soak.sh nightly     only runs the tests of tests/nightly.txt, and repeats those of each commit
#                       with more seeds, applications and releases
set -euo pipefail
cd "$(dirname "$0")/.."
export QUORATE_SEED=${QUORATE_SEED:-$(od -An -N8 -tu8 /dev/urandom | tr -d ' ')}
# proptest requires a seed of 64 bits, which all its tests share.
export PROPTEST_RNG_SEED=$QUORATE_SEED
echo "seed: QUORATE_SEED=$QUORATE_SEED"

failed=()
soak() { # VARIABLE=VALUE PACKAGE TEST… [-TEST]: the last one not
  local variable=$1 options=(--package "$2" --with-ignored "$2") name
  for name in "${@:3}"; do
    case $name in
      -*) options+=(--skip "${name#-}") ;;
      *) options+=(--filter "$name") ;;
    esac
  done
  echo
  echo "== $variable $2 ${*:3}"
  env "$variable" target/debug/suite "${options[@]}" --skipped target/skipped \
    target/suite/messages.json || failed+=("$variable $2 ${*:3}")
}
finish() {
  echo
  [ ${#failed[@]} != 0 ] || { echo "all passed with QUORATE_SEED=$QUORATE_SEED"; exit; }
  echo "failed with QUORATE_SEED=$QUORATE_SEED:"
  printf '  %s\n' "${failed[@]}"
  exit 1
}

mapfile -t left_by_ci < <(sed -n 's/^[a-z]/--filter\n&/p' tests/nightly.txt)
target/debug/suite --threads 2 "${left_by_ci[@]}" --skipped target/skipped \
  target/suite/messages.json || failed+=(tests/nightly.txt)

seed=QUORATE_SEED=$QUORATE_SEED
soak "$seed" quorate-operator each_fault_of_each_call rolls_any_strategy_back
soak PROPTEST_CASES=256 quorate-coordination locks_stay_exclusive tokens_rise_whatever redlock_never
soak "$seed" quorate-tests viper_sees_each_change gunicorn_keeps_a_request
soak DRILLS='pgbouncer: invalid value | Quorate,pgbouncer: good change' quorate-tests drills::recipes
soak "$seed" quorate-twins more_scenarios
target/debug/simulator --from 60 --seeds 120 || failed+=("make simulate FROM=60 SEEDS=120")
soak "$seed" quorate-tests skew::defaults:: skew::merge_rules:: protection::upgrade::
REPLAYS=all tests/compat/run.sh target/suite/messages.json || failed+=("make compat REPLAYS=all")
[ "${1:-}" != nightly ] || finish

soak PROPTEST_CASES=25600 quorate-resolve properties::
soak PROPTEST_CASES=5000 quorate-resolve readers::
soak PROPTEST_CASES=20000 quorate-coordination lock_histories:: lock_state:: queue:: -relayed_
soak PROPTEST_CASES=400 quorate-coordination relayed_renewals
soak MODEL_DEPTH=16 quorate-models lock::no_two_clients
soak MODEL_DEPTH=21 quorate-models quorum::chosen_values
soak MODEL_DEPTH=14 quorate-models reconfigure::chosen_values_survive
# A depth that covers all states, from before the change of members.
soak MODEL_DEPTH=1000 quorate-models reconfigure::a_model_that_joins
soak PROPTEST_CASES=20000 quorate-coordination redlock::
soak PROPTEST_CASES=6000 quorate-coordination quorum_histories:: quorum_reconfigure::
soak PROPTEST_CASES=3000 quorate-coordination counter::
soak EXAMPLES=1000 quorate-tests local_api::document::schemathesis
soak QUORATE_SOAK=600 quorate-tests \
  coordination_lock:: coordination_election:: coordination_counter:: coordination_queue:: \
  etcd_members:: quorum_chaos:: crashes::
soak QUORATE_BACKLOG=1000 quorate-tests local_api::backlog::
soak QUORATE_LATENCY_MS=30 quorate-tests coordination_ local_api:: plugin_coordination::
soak CORRECTIONS=50 quorate-tests protection::releases::helm_fails protection::autoscaler::
soak UPGRADE_FROM=oldest quorate-tests helm_upgrade::
soak "$seed" quorate-tour released::guides
soak "$seed" quorate-tour node_service::
soak "$seed" quorate-tests watchers::compared:: node::releases:: node::starts:: node::nodes:: \
  node::outages:: node::defaults:: a_loop_of_exits node::log_gate:: node::failed_pods:: node::sets:: \
  node::green::helm_reports
soak REQUESTS=5000 quorate-sim-api-server cluster::
target/debug/with-cluster --node python3 -B -m unittest discover -v tests/spring -p test_spring.py ||
  failed+=(tests/spring)
make simulate SEEDS=10000 || failed+=("make simulate SEEDS=10000")
twins=(twins "FROM=$(cksum <<<"$QUORATE_SEED" | cut -d ' ' -f 1)")
make "${twins[@]}" || failed+=("make ${twins[*]}")
# Configs with sidecars are drawn from 10000000000 on.
twins=(twins SEEDS=150 "FROM=$((10000000000 + ${twins[1]#FROM=}))")
make "${twins[@]}" || failed+=("make ${twins[*]}")
# Deploys that change the image and the config together.
twins=(twins SEEDS=90 "FROM=$((10000000000 + ${twins[2]#FROM=}))")
make "${twins[@]}" || failed+=("make ${twins[*]}")
# The same with bad settings.
twins=(twins SEEDS=30 "FROM=$((10000000000 + ${twins[2]#FROM=}))")
make "${twins[@]}" || failed+=("make ${twins[*]}")
# Starts during a change, lost nodes, outages of the API server for both ways of delivery, and then
# the wait of StatefulSets and DaemonSets.
for _ in starts nodes outages outages-with-sidecars sets; do
  twins=(twins SEEDS=40 "FROM=$((10000000000 + ${twins[2]#FROM=}))")
  make "${twins[@]}" || failed+=("make ${twins[*]}")
done
make twins ARGS=--known || failed+=("make twins ARGS=--known")
# These scenarios are rarely drawn, and too long for test-all.
for seed in 86044 86107 101089 101117 10006344017 10009421018 10009421026 20000000122 20000000402 \
  20000007006 20000008009; do
  make twins "SEED=$seed" || failed+=("make twins SEED=$seed")
done
tests/fuzz/run.sh 120 || failed+=("make fuzz")
hack/fresh.sh || failed+=("make soak PART=fresh")

finish
