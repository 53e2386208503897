# A tag vX.Y.Z becomes a release: images, chart, the one-file manifest, the plugin for each system,
# SBOMs, and signed checksums. The repository's variable REGISTRY says where images and chart go
# (host and path); GITHUB_TOKEN, or the secret REGISTRY_TOKEN, opens it.
#
# Cargo runs the build scripts of dependencies. So a job that runs it can neither push nor sign, and
# no job uses a cache. docs/security.md says how users verify a release.
name: release
on:
  push: {tags: ["v*.*.*"]}
permissions: {contents: read}
defaults:
  run: {shell: bash}
env:
  REGISTRY: "${{ vars.REGISTRY }}"
jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      with: {persist-credentials: false}
    - run: charts/release.sh check "${GITHUB_REF_NAME#v}"
    # Fails too if the database of advisories cannot be fetched.
    - run: make deny advisories
    - run: |
        cargo install --locked cargo-cyclonedx@0.5.10
        cargo fetch --locked
        cargo cyclonedx --format json --target all
        mkdir sbom
        cp {operator,sidecar,cli}/*.cdx.json sbom
    - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
      with: {name: out-sbom, path: sbom}
  programs:
    needs: check
    strategy:
      matrix:
        include:
        - {runner: ubuntu-24.04, arch: amd64}
        - {runner: ubuntu-24.04-arm, arch: arm64}
    runs-on: "${{ matrix.runner }}"
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      with: {persist-credentials: false}
    - run: PROFILE=release tests/cluster/static.sh
    - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
      with: {name: "programs-${{ matrix.arch }}", path: target/images/programs}
  images:
    needs: programs
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions: {contents: read, packages: write, id-token: write, attestations: write}
    outputs:
      operator: "${{ steps.push.outputs.operator }}"
      sidecar: "${{ steps.push.outputs.sidecar }}"
    steps:
    - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      with: {persist-credentials: false}
    - uses: sigstore/cosign-installer@d7543c93d881b35a8faa02e8e3605f69b7a1ce62 # v3.10.0
    - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
      with: {path: in}
    - id: push
      env: {TOKEN: "${{ secrets.REGISTRY_TOKEN || secrets.GITHUB_TOKEN }}"}
      run: |
        version=${GITHUB_REF_NAME#v}
        trap 'docker logout "${REGISTRY%%/*}"' EXIT
        docker login "${REGISTRY%%/*}" -u "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
        # Artifacts lose their modes.
        chmod 755 in/programs-*/*
        for name in operator sidecar; do
          image=$REGISTRY/quorate/quorate-$name
          for arch in amd64 arm64; do
            docker build --platform "linux/$arch" -f "$name/Containerfile" -t "$image:$version-$arch" \
              --build-arg "VERSION=$version" --build-arg "REVISION=$GITHUB_SHA" "in/programs-$arch"
            docker push "$image:$version-$arch"
          done
          # By digests, since another writer of the registry could move a tag meanwhile.
          mapfile -t pushed < <(docker inspect -f '{{index .RepoDigests 0}}' "$image:$version"-{amd64,arm64} | sort)
          docker buildx imagetools create -t "$image:$version" "${pushed[@]}"
          digest=$(docker buildx imagetools inspect "$image:$version" --format '{{json .Manifest}}' | jq -r .digest)
          docker buildx imagetools inspect --raw "$image@$digest" | jq -r '.manifests[].digest' | sort |
            diff - <(printf '%s\n' "${pushed[@]#*@}")
          cosign sign --yes --recursive "$image@$digest"
          cosign attest --yes --type cyclonedx --predicate "in/out-sbom/quorate-$name.cdx.json" "$image@$digest"
          echo "$name=$digest" >>"$GITHUB_OUTPUT"
        done
    - uses: actions/attest-build-provenance@e8998f949152b193b063cb0ec769d69d929409be # v2.4.0
      with:
        subject-name: "${{ vars.REGISTRY }}/quorate/quorate-operator"
        subject-digest: "${{ steps.push.outputs.operator }}"
    - uses: actions/attest-build-provenance@e8998f949152b193b063cb0ec769d69d929409be # v2.4.0
      with:
        subject-name: "${{ vars.REGISTRY }}/quorate/quorate-sidecar"
        subject-digest: "${{ steps.push.outputs.sidecar }}"
  plugin:
    needs: images
    strategy:
      matrix:
        include:
        - {runner: ubuntu-24.04, target: x86_64-unknown-linux-gnu, name: linux-amd64}
        - {runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu, name: linux-arm64}
        - {runner: macos-15, target: aarch64-apple-darwin, name: darwin-arm64}
    runs-on: "${{ matrix.runner }}"
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      with: {persist-credentials: false}
    - run: rustup target add ${{ matrix.target }}
    - run: cargo build --locked --release -p quorate-cli --target ${{ matrix.target }}
      env:
        # A plugin that runs on every distribution.
        RUSTFLAGS: "${{ startsWith(matrix.name, 'linux') && '-C target-feature=+crt-static' || '' }}"
        # The default of `kubectl quorate inject`.
        QUORATE_RELEASED_SIDECAR: "${{ vars.REGISTRY }}/quorate/quorate-sidecar@${{ needs.images.outputs.sidecar }}"
    - run: |
        tar -czf kubectl-quorate-${{ matrix.name }}.tar.gz -C target/${{ matrix.target }}/release kubectl-quorate -C "$PWD" LICENSE
    - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
      with: {name: "out-plugin-${{ matrix.name }}", path: "*.tar.gz"}
  release:
    needs: [images, plugin]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions: {contents: write, packages: write, id-token: write, attestations: write}
    steps:
    - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      with: {persist-credentials: false}
    - uses: actions/setup-go@d35c59abb061a4a6fb18e82ac0862c26744d6ab5 # v5.5.0
      with: {go-version: "1.26", cache: false}
    - uses: sigstore/cosign-installer@d7543c93d881b35a8faa02e8e3605f69b7a1ce62 # v3.10.0
    - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
      with: {pattern: "out-*", path: out, merge-multiple: true}
    - env:
        OPERATOR: "${{ needs.images.outputs.operator }}"
        SIDECAR: "${{ needs.images.outputs.sidecar }}"
      run: |
        charts/release.sh package out "$REGISTRY" "$OPERATOR" "$SIDECAR"
        cosign sign-blob --yes --bundle out/SHA256SUMS.bundle out/SHA256SUMS
    - uses: actions/attest-build-provenance@e8998f949152b193b063cb0ec769d69d929409be # v2.4.0
      with: {subject-checksums: out/SHA256SUMS}
    - id: push
      env: {TOKEN: "${{ secrets.REGISTRY_TOKEN || secrets.GITHUB_TOKEN }}"}
      run: |
        trap 'docker logout "${REGISTRY%%/*}"' EXIT
        docker login "${REGISTRY%%/*}" -u "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
        "$(tests/helm.sh)" push out/quorate-*.tgz "oci://$REGISTRY/charts" 2>&1 | tee pushed
        cosign sign --yes "$REGISTRY/charts/quorate@$(sed -n 's/^Digest: //p' pushed)"
    - id: publish
      run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes out/*
      env: {GH_TOKEN: "${{ secrets.GITHUB_TOKEN }}"}
