# shellcheck shell=bash disable=SC2154,SC2034 # it shares its variables with the other parts of install.sh
# How install.sh installs the chart, and checks the result.

NAMESPACE=quorate-system

run_helm() { # ARGUMENT…
  helm "$@" --kube-context "$context" --namespace "$NAMESPACE"
}

# Sets action, and release_values to the YAML of what the user has set.
read_release() {
  local found
  action=install release_values=
  found=$(run_helm list --short --deployed --failed --pending --filter '^quorate$') ||
    fail "Helm cannot list the releases of the context $context. Log in as its administrator."
  if [ -n "$found" ]; then
    action=upgrade
    release_values=$(run_helm get values quorate --output yaml)
  fi
}

release_section() { # KEY
  sed -n "/^$1:/,/^[a-z]/p" <<<"$release_values" | tr -d '"'
}

release_registry() {
  release_section global | sed -n 's/^  imageRegistry: //p'
}

first_served_namespace() {
  release_section operator | sed -n '/^  namespaces:$/{n;s/^ *- //p;}'
}

helm_upgrade() { # OPTION…
  local part key values=()
  [ -z "${VALUES:-}" ] || values+=(--values "$VALUES")
  [ -z "${SET:-}" ] || values+=(--set "$SET")
  for part in operator sidecar; do
    key=image
    [ "$part" = operator ] || key=sidecar.image
    # An earlier digest would win over the tag.
    values+=(--set-string "$key.registry=,$key.repository=$prefix$part,$key.tag=$tag,$key.digest=")
  done
  run_helm upgrade --install quorate charts/quorate --create-namespace --reset-then-reuse-values \
    "${values[@]}" --set-string "global.imageRegistry=$registry" \
    --set-string "nodeSelector.kubernetes\\.io/arch=$architecture" "$@"
}

# Helm's dry run finds bad values and a second release, but no missing namespace.
try_chart() {
  local namespaces name found
  namespaces=$(helm_upgrade --dry-run=server | sed -n 's/^  namespace: //p' | tr -d '"' | sort -u) ||
    problem "Helm rejects this installation for the reason above. SET and VALUES change its values."
  for name in $namespaces; do
    [ "$name" != "$NAMESPACE" ] || continue
    found=$(kubectl --context "$context" get namespace "$name" --ignore-not-found) || continue
    [ -n "$found" ] || problem "missing: the namespace $name. Run: kubectl create namespace $name"
  done
}

install_chart() {
  helm_upgrade --wait && return
  kubectl --context "$context" --namespace "$NAMESPACE" get events --field-selector type=Warning >&2
  fail "Helm has failed. Correct the cause above, and run make install again." \
    "If the nodes may not pull the images, set imagePullSecrets."
}

check_installation() {
  local served check report attempts=30
  read_release
  served=$(first_served_namespace)
  check=("$PLUGIN" check --context "$context" --namespace "${served:-default}")
  # Policies and webhooks take effect a moment after the operator is ready.
  until report=$("${check[@]}" 2>&1); do
    attempts=$((attempts - 1))
    [ "$attempts" != 0 ] || fail "$report"$'\n'"The chart is installed, but this check fails."
    sleep 2
  done
  # Only a real pod shows that the nodes have the sidecar's image, or may pull it.
  report=$("${check[@]}" --trial-pod) || fail "$report"$'\n'"The chart is installed, but this check fails."
  echo "$report"
  if grep -q '^trial-pod  *skipped' <<<"$report"; then
    echo "The trial pod was skipped, so nothing shows yet that the nodes can run the sidecar." \
      "Run kubectl quorate check --trial-pod in a namespace where you may create pods." >&2
  fi
}
