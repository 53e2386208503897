#!/bin/bash
# Runs the steps of the release workflow for this machine's platform, into target/dist/files. Then
# installs the result on a real node. Publishes nothing.
set -euo pipefail
cd "$(dirname "$0")/../.."
out=target/dist/files
# As the node of the tests reaches its own registry.
registry=localhost:5000
why=$(tests/cluster/node.sh check) || { echo "No node can run here: $why" >&2; exit 1; }
hack/debian.sh jq skopeo docker-registry >/dev/null
rm -rf target/dist

hack/release/release.sh check "$(sed -n 's/^version: //p' charts/quorate/Chart.yaml)"
hack/release/build.sh images target/dist/parts/this
hack/release/release.sh index target/dist/parts $out
hack/release/build.sh plugin $out "$(hack/release/release.sh image $out $registry sidecar)"
hack/release/notices.py >$out/NOTICES.txt
hack/release/release.sh package $out $registry
# With the whole workspace, the libraries are those of the tests.
cargo build --locked --quiet --workspace --bin try-release
target/debug/try-release $out
du -h --apparent-size $out/*
echo "Left to the workflow: other platforms than $(rustc --print host-tuple), SBOMs and signatures"
