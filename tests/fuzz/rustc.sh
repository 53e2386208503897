#!/bin/sh
# rustc for run.sh: adds the counters by which libFuzzer sees what an input has reached.
coverage=-Cllvm-args=-sanitizer-coverage
exec "$@" -Cpasses=sancov-module $coverage-level=3 $coverage-inline-8bit-counters \
  $coverage-pc-table $coverage-trace-compares
