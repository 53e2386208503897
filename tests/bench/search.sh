#!/bin/bash
# Measures each question over 100 and over 1,000 configs, which each have a ConfigMap with 20
# keys, a password, and shared defaults. Prints the median of five runs.
#
#   target/debug/with-operator tests/bench/search.sh [PLUGIN]
set -euo pipefail
plugin=${1:-$PLUGIN}

manifests() { # COUNT
  local config='apiVersion: quorate.io/v1alpha1, kind: DistributedConfig' values n
  values=$(printf 'key%d: value, ' {1..19})
  echo "---
{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {password: made-up}}
---
{$config, metadata: {name: base}, spec: {layers: [{name: a, inline: {timeout: 5}}], files: [{path: f.yaml}]}}"
  for ((n = 1; n < $1; n++)); do
    echo "---
{apiVersion: v1, kind: ConfigMap, metadata: {name: c$n}, data: {v.yaml: '{${values}host: db-$n}'}}
---
{$config, metadata: {name: c$n}, spec: {files: [{path: f.yaml}], layers: [
  {name: base, configRef: {name: base, file: f.yaml}},
  {name: own, configMapRef: {name: c$n, key: v.yaml}},
  {name: login, at: /db, secretRef: {name: db}}]}}"
  done
}

for count in 100 1000; do
  "$KUBECTL" create namespace "search-$count" >/dev/null
  manifests "$count" | "$KUBECTL" -n "search-$count" create --validate=false -f - >/dev/null
  for ((tries = 0; tries < 200; tries++)); do
    states=$("$KUBECTL" -n "search-$count" get dcfg -o jsonpath='{.items[*].status.account.state}')
    [ "$(tr ' ' '\n' <<<"$states" | grep -c Stable)" != "$count" ] || break
    sleep 3
  done
done
next=$(mktemp)
trap 'rm "$next"' EXIT
manifests 2 | sed 's/db-1/db-0/' | sed -n '5,6p' >"$next"
for count in 100 1000; do
  for question in "explain --search host=db-42" "explain c1" history "diff -f $next" \
    "diff --to-namespace search-$count"; do
    read -ra words <<<"$question"
    for _ in {1..5}; do
      start=$(date +%s%N)
      "$plugin" -n "search-$count" "${words[@]}" >/dev/null 2>&1
      echo $((($(date +%s%N) - start) / 1000000))
    done | sort -n | sed -n "3s|.*|$count configs, $question: & ms|p"
  done
done
