#!/bin/bash
# `make test-install`: runs `make install` three times in a new clone, on a real node with a
# registry. `with-cluster --node` provides both.
#
#   on-node.sh [CLONE]    reuses the build in a clone that may be changed
set -euo pipefail
trap 'echo "$0: line $LINENO has failed" >&2' ERR
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/bin"
ln -s "${KUBECTL:?run this by make test-install}" "$work/bin/kubectl"
ln -s "$(hack/helm.sh)" "$work/bin/helm"
# The node's registry has no TLS.
cat >"$work/bin/skopeo" <<END
#!/bin/sh
exec '$(hack/debian.sh skopeo)' "\$@" --dest-tls-verify=false
END
chmod +x "$work/bin/skopeo"
export PATH=$work/bin:$PATH CARGO_INSTALL_ROOT=$work
unset MAKEFLAGS MFLAGS MAKELEVEL PROFILE SET VALUES ENGINE NODE_ARCH
[ $# != 0 ] || git clone --quiet . "$work/quorate"
cd "${1:-$work/quorate}"

operator() { # JSONPATH
  kubectl --namespace quorate-system get deployment quorate-operator --output "jsonpath={$1}"
}

time make install SET=replicaCount=1 <<<y | tee "$work/said"
grep -q 'trial-pod  *ok' "$work/said"
first_image=$(operator ..image)
helm upgrade quorate charts/quorate --namespace quorate-system --reset-then-reuse-values --wait \
  --set podLabels.team=shop >/dev/null

# Changed code replaces the operator. The registry and both of the user's values stay.
unset REGISTRY
echo '// A change.' >>operator/src/main.rs
time make install YES=1
[ "$(operator ..image)" != "$first_image" ]
[ "$(operator .spec.replicas) $(operator .spec.template.metadata.labels.team)" = "1 shop" ]

# The same code restarts nothing.
generation=$(operator .metadata.generation)
time make install YES=1
[ "$(operator .metadata.generation)" = "$generation" ]

for example in hello protect; do
  sed 's|busybox:1.37|localhost/busybox:1|' "docs/examples/$example.yaml" | kubectl apply -f -
done
kubectl rollout status deployment/hello --timeout=3m
kubectl exec deployment/hello -c app -- grep hello /etc/quorate/hello/app.yaml
kubectl quorate watch deployment/worker --timeout=3m
kubectl quorate lock run first -- echo "A pod has its file, a workload is protected, and a lock works."
