#!/bin/bash
# Stands for each tool in test_install.py: records the call, and answers from the FAKE_ variables.
call="${0##*/} $*"
echo "${KIND_EXPERIMENTAL_PROVIDER:+($KIND_EXPERIMENTAL_PROVIDER) }$call" >>"$HOME/calls"
if [ -n "${FAKE_FAILING:-}" ] && [[ $call =~ $FAKE_FAILING ]]; then
  echo "${0##*/} has failed" >&2
  exit 1
fi
case $call in
  "uname -s") echo "${FAKE_SYSTEM:-Linux}" ;;
  "uname -m") echo "${FAKE_MACHINE:-x86_64}" ;;
  "cc -print-file-name=libc.a") echo "${FAKE_LIBC:-$0}" ;;
  "cargo install "*) mkdir -p "$HOME/.cargo/bin" && cp "$0" "$HOME/.cargo/bin/kubectl-quorate" ;;
  "kubectl config current-context") echo "${FAKE_CONTEXT:-staging}" ;;
  kubectl*architecture*) echo "${FAKE_NODES-amd64 amd64}" | tr ' ' '\n' ;;
  "kubectl version --client") echo "Client Version: ${FAKE_KUBECTL:-v1.34.1}" ;;
  "kubectl config view "*) [ -z "${KUBECONFIG:-}" ] && echo k3s || echo "${FAKE_HOME_SERVER:-}" ;;
  kubectl*containerRuntimeVersion*) echo "${FAKE_RUNTIME:-docker}://1.0" ;;
  kubectl*metadata.name*) echo "${FAKE_CONTEXT:-worker}" ;;
  "docker info --format {{.Name}}") echo "${FAKE_DOCKER_HOST:-${FAKE_CONTEXT:-laptop}}" ;;
  *MemTotal*) echo "${FAKE_MEMORY:-8300000000}" ;;
  kubectl*providerID*) echo "${FAKE_PROVIDER:-}" ;;
  kubectl*minikube*) echo "${FAKE_MINIKUBE:-}" ;;
  kubectl*"get namespace shop "*) echo shop ;;
  helm*--dry-run*) printf '  namespace: %s\n' quorate-system "${FAKE_SERVED:-shop}" ;;
  *--trial-pod) echo "trial-pod   ${FAKE_TRIAL:-ok}   a message" ;;
  "podman info --format "*) echo arm64 ;;
  "kind get clusters") echo dev ;;
  "helm version "*) echo "${FAKE_HELM:-v3.19.0}" ;;
  "helm list "*) echo "${FAKE_VALUES:+quorate}" ;;
  "helm get values "*) echo "${FAKE_VALUES:-}" ;;
esac
