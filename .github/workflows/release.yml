# A tag vX.Y.Z becomes a release: images, chart, the one-file manifest, the plugin for each system,
# SBOMs, and signed checksums. docs/development/releasing.md lists what the repository must have set.
#
# Cargo runs the build scripts of dependencies. So a job that runs it can neither push nor sign, and
# no job uses a cache. docs/reference/security.md says how users verify a release.
# `make release-dry-run` runs the same scripts.
name: release
on:
  push: {tags: ["v*.*.*"]}
permissions: {contents: read}
defaults:
  run: {shell: bash}
env:
  REGISTRY: "${{ vars.REGISTRY }}"
jobs:
  # Does not call ci.yml, whose jobs use caches and could then upload artifacts to this run.
  tested:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions: {actions: read}
    steps:
    - env: {GH_TOKEN: "${{ github.token }}"}
      run: |
        result=$(gh run list --repo "$GITHUB_REPOSITORY" --workflow ci.yml --event push \
          --commit "$GITHUB_SHA" --limit 1 --json conclusion --jq '.[].conclusion')
        [ "$result" = success ] || {
          echo "CI has not passed on $GITHUB_SHA: let it pass on main, and run this job again" >&2
          exit 1
        }
  check:
    needs: tested
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - run: hack/release/release.sh check "${GITHUB_REF_NAME#v}"
    - run: hack/release/release.sh settings "$REGISTRY" "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
    # Fails too if the database of advisories cannot be fetched.
    - run: make deny advisories
    - run: |
        cargo install --locked cargo-cyclonedx@0.5.10
        cargo fetch --locked
        cargo cyclonedx --format json --target all
        mkdir sbom
        cp {operator,sidecar,cli}/*.cdx.json sbom
        hack/release/notices.py >sbom/NOTICES.txt
    - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
      with: {name: out-sbom, path: sbom}
  images:
    needs: check
    strategy:
      matrix: {runner: [ubuntu-24.04, ubuntu-24.04-arm]}
    runs-on: "${{ matrix.runner }}"
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - run: hack/release/build.sh images part
    - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
      with: {name: "part-${{ matrix.runner }}", path: part}
  index:
    needs: images
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      operator: "${{ steps.index.outputs.operator }}"
      sidecar: "${{ steps.index.outputs.sidecar }}"
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
      with: {pattern: "part-*", path: parts}
    - id: index
      run: |
        hack/release/release.sh index parts out
        for name in operator sidecar; do
          image=$(hack/release/release.sh image out "$REGISTRY" $name)
          echo "$name=${image#*@}" >>"$GITHUB_OUTPUT"
        done
    - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
      with: {name: out-images, path: out}
  plugin:
    needs: index
    strategy:
      matrix: {runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel, windows-2025]}
    runs-on: "${{ matrix.runner }}"
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - run: hack/release/build.sh plugin out "$REGISTRY/quorate/quorate-sidecar@$SIDECAR"
      env: {SIDECAR: "${{ needs.index.outputs.sidecar }}"}
    - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
      with: {name: "out-plugin-${{ matrix.runner }}", path: out}
  release:
    needs: [index, plugin]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions: {contents: write, packages: write, id-token: write, attestations: write}
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
      with: {go-version: "1.27", cache: false}
    - uses: sigstore/cosign-installer@881c63bd87e38389154debd8331404ce7ca8a3ab # v4.1.4
    - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
      with: {pattern: "out-*", path: out, merge-multiple: true}
    - env:
        OPERATOR: "${{ needs.index.outputs.operator }}"
        SIDECAR: "${{ needs.index.outputs.sidecar }}"
      run: |
        # A job that built a plugin could have uploaded other images under the same names.
        hack/release/release.sh image out "$REGISTRY" operator | grep -F "@$OPERATOR"
        hack/release/release.sh image out "$REGISTRY" sidecar | grep -F "@$SIDECAR"
        hack/release/release.sh package out "$REGISTRY"
        cosign sign-blob --yes --bundle out/SHA256SUMS.bundle out/SHA256SUMS
    - uses: actions/attest-build-provenance@4d101475d8b20a2381f78447822ac1eab6504dd8 # v4.2.2
      with: {subject-checksums: out/SHA256SUMS}
    - id: push
      env:
        LOGIN: "${{ vars.REGISTRY_USER || github.actor }}"
        TOKEN: "${{ secrets.REGISTRY_TOKEN || secrets.GITHUB_TOKEN }}"
      run: |
        trap 'docker logout "${REGISTRY%%/*}"' EXIT
        docker login "${REGISTRY%%/*}" -u "$LOGIN" --password-stdin <<<"$TOKEN"
        hack/release/release.sh push out "$REGISTRY" 2>&1 | tee pushed
        cosign sign --yes "$REGISTRY/charts/quorate@$(sed -n 's/^Digest: //p' pushed)"
        for name in operator sidecar; do
          image=$(hack/release/release.sh image out "$REGISTRY" $name)
          cosign sign --yes --recursive "$image"
          cosign attest --yes --type cyclonedx --predicate "out/quorate-$name.cdx.json" "$image"
        done
    - uses: actions/attest-build-provenance@4d101475d8b20a2381f78447822ac1eab6504dd8 # v4.2.2
      with:
        subject-name: "${{ vars.REGISTRY }}/quorate/quorate-operator"
        subject-digest: "${{ needs.index.outputs.operator }}"
    - uses: actions/attest-build-provenance@4d101475d8b20a2381f78447822ac1eab6504dd8 # v4.2.2
      with:
        subject-name: "${{ vars.REGISTRY }}/quorate/quorate-sidecar"
        subject-digest: "${{ needs.index.outputs.sidecar }}"
    - id: publish
      run: |
        [[ $GITHUB_REF_NAME == *-* ]] && is_candidate=true || is_candidate=false
        gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes --prerelease="$is_candidate" out/*
      env: {GH_TOKEN: "${{ secrets.GITHUB_TOKEN }}"}
