#!/bin/bash
# Fuzzes each target, or those named, for SECONDS. An input that fails is written to the corpus.
#
#   run.sh SECONDS [TARGET…]
set -euo pipefail
cd "$(dirname "$0")"
seconds=$1
shift
# Cargo keeps the builds of a workspace wrapper apart, and shares the libraries.
RUSTC_WORKSPACE_WRAPPER=$PWD/rustc.sh cargo build --workspace --bin fuzz --features quorate-fuzz/libfuzzer-sys
status=0
for target in ${*:-$(ls corpus)}; do
  grown=$(../../hack/cache.sh folder)/fuzz/$target log=../../target/fuzz-$target.log
  mkdir -p "$grown"
  # Mutations rarely grow an input much, so each seed also comes with its second half repeated.
  for seed in corpus/"$target"/seed*; do
    perl -0777 -ne '$half = substr($_, length() / 2); print substr($_ . $half x (2**20 / length $half), 0, 2**20)' \
      "$seed" >"$grown/long-${seed##*/}"
  done
  if FUZZ_TARGET=$target ../../target/debug/fuzz -max_total_time="$seconds" -timeout=30 \
    -max_len=1048576 -len_control=0 -rss_limit_mb=1024 \
    -dict=dictionary -artifact_prefix="corpus/$target/" "$grown" "corpus/$target" >"$log" 2>&1; then
    echo "$target: $(grep DONE "$log")"
  else
    status=1
    echo "$target FAILED:"
    grep -A 3 -E 'panicked|ERROR|written to' "$log" || tail "$log"
  fi
done
exit $status
