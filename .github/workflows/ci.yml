# What must hold on every commit. `.ci/run` is the same on a machine of your own.
name: ci
on:
  push: {branches: [main]}
  pull_request:
permissions: {contents: read}
concurrency: {group: "ci-${{ github.ref }}", cancel-in-progress: true}
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      with: {persist-credentials: false, fetch-depth: 0} # for the commit in hack/skew-base
    - uses: actions/setup-go@d35c59abb061a4a6fb18e82ac0862c26744d6ab5 # v5.5.0
      with: {go-version: "1.27", cache-dependency-path: tests/cluster/go.sum}
    - uses: actions/setup-python@a26af69be951a213d495a4c3e4e4022e16d87065 # v5.6.0
      with: {python-version-file: .python-version}
    - uses: actions/setup-java@c5195efecf7bdfc987ee8bae7a71cb8b11521c00 # v4.7.1
      with: {distribution: temurin, java-version: "25"}
    - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
      with: {node-version: "26"}
    # rust-toolchain.toml names the version; rustup comes with the runner.
    - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
      with:
        path: |
          ~/.cargo/registry
          ~/.cache/quorate
        key: "${{ runner.os }}-${{ hashFiles('Cargo.lock', 'rust-toolchain.toml', 'tests/cluster/go.sum') }}"
    # Formatting, clippy, licences, all tests and the demo. The node of the tests needs root.
    - run: sudo --preserve-env=PATH,HOME,JAVA_HOME .ci/run
  plugin:
    strategy:
      matrix: {runner: [macos-15, windows-2025]}
    runs-on: "${{ matrix.runner }}"
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      with: {persist-credentials: false}
    - run: PROFILE=dev hack/release/build.sh plugin out quorate/quorate-sidecar
      shell: bash
    # With the system's own bash, make and BSD tools.
    - run: python3 -m unittest discover hack/install
      if: runner.os == 'macOS'
  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      with: {persist-credentials: false}
    - run: make package
  docs:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      with: {persist-credentials: false}
    - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
      with: {path: ~/.cache/quorate, key: "docs-${{ runner.os }}-${{ hashFiles('hack/mdbook.sh', 'rust-toolchain.toml') }}"}
    - run: make docs book
    - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
      with: {name: book, path: target/book}
