# shellcheck shell=bash disable=SC2034 # the other parts of install.sh read its variables
# What install.sh learns about the cluster.

need_clients() {
  has kubectl || problem "missing: kubectl, from https://kubernetes.io/docs/tasks/tools/"
  case $(helm version --short 2>/dev/null) in
    v3.19.* | v3.[2-9][0-9].* | v[4-9].*) ;;
    *) problem "missing: helm 3.19 or newer, from https://helm.sh/docs/intro/install/" ;;
  esac
}

current_server() {
  kubectl config view --minify --output 'jsonpath={.clusters[0].cluster.server}' 2>/dev/null
}

# Without KUBECONFIG, the kubectl of k3s reads a file of its own. Helm and the plugin read
# ~/.kube/config, and would find no cluster there, or another one with the same name.
need_one_kubeconfig() {
  local server
  [ -z "${KUBECONFIG:-}" ] || return 0
  [[ $(kubectl version --client 2>/dev/null) = *+k3s* ]] || return 0
  server=$(current_server) || server=unreadable
  [ "$server" = "$(KUBECONFIG=$HOME/.kube/config current_server)" ] ||
    problem "missing: KUBECONFIG, because only the kubectl of k3s finds this cluster without it." \
      "Run: (umask 077; sudo cat /etc/rancher/k3s/k3s.yaml >~/k3s.yaml); export KUBECONFIG=~/k3s.yaml"
}

# Prints the distinct values that the Linux nodes have in a field.
of_nodes() { # JSONPATH
  kubectl --context "$context" --request-timeout=20s get nodes --selector kubernetes.io/os=linux \
    --output "jsonpath={range .items[*]}{$1}{\"\\n\"}{end}" | sort -u | xargs
}

# Sets context and architecture. Every later call names the context, because the user may switch to
# another one during the build.
read_cluster() {
  context=$(kubectl config current-context) ||
    fail "missing: a current context. Choose one with: kubectl config use-context NAME"
  architecture=${NODE_ARCH:-$(of_nodes .status.nodeInfo.architecture)} ||
    fail "The nodes of the context $context cannot be listed. Start the cluster or log in," \
      "or set NODE_ARCH if you lack that right."
  case $architecture in
    amd64 | arm64) ;;
    *) fail "The images need one architecture, but the nodes have: ${architecture:-none}." \
      "Set NODE_ARCH to amd64 or arm64, and keep pods with a sidecar on such nodes." ;;
  esac
}

nodes_use_docker() {
  [[ $(of_nodes .status.nodeInfo.containerRuntimeVersion) = docker://* ]]
}

# The name of a context does not show this, since a laptop may have several Docker engines.
node_runs_on_our_docker() {
  local engine_host
  nodes_use_docker || return 1
  engine_host=$(docker info --format '{{.Name}}' 2>/dev/null | tr '[:upper:]' '[:lower:]') || return 1
  [ "$(of_nodes .metadata.name)" = "$engine_host" ]
}

# Sets loader to kind, minikube, k3d, docker or nothing, and cluster to the name which that program
# uses.
find_local_cluster() {
  local provider engine
  provider=$(of_nodes .spec.providerID) || provider=
  cluster=$(of_nodes '.metadata.labels.minikube\.k8s\.io/name') || cluster=
  loader=
  if [ -n "$cluster" ]; then
    loader=minikube
  elif [[ $context = k3d-* ]]; then
    loader=k3d cluster=${context#k3d-}
  elif [[ $provider = kind://* ]]; then
    IFS=/ read -r engine cluster _ <<<"${provider#kind://}"
    loader=kind
    [ "$engine" = docker ] || export KIND_EXPERIMENTAL_PROVIDER=$engine
  elif node_runs_on_our_docker; then
    loader=docker
  fi
}

loader_knows_cluster() {
  case $loader in
    kind) kind get clusters | grep -Fx -- "$cluster" ;;
    minikube) minikube status --profile "$cluster" ;;
    k3d) k3d cluster list "$cluster" ;;
  esac >/dev/null
}
