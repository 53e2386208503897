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
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false, fetch-depth: 0} # for the commit in hack/skew-base
    - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
      with: {go-version: "1.27", cache-dependency-path: tests/cluster/go.sum}
    - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      with: {python-version-file: .python-version}
    - uses: actions/setup-java@d1374f8ac74474200d16ef8ecee22c7ae7a51880 # v6.3.0
      with: {distribution: temurin, java-version: "25"}
    - uses: ./.github/actions/maven
    - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
      with: {node-version: "26"}
    # rust-toolchain.toml names the version; rustup comes with the runner.
    - uses: actions/cache@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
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
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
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
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - run: make package
  docs:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with: {persist-credentials: false}
    - uses: actions/cache@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
      with: {path: ~/.cache/quorate, key: "docs-${{ runner.os }}-${{ hashFiles('hack/mdbook.sh', 'rust-toolchain.toml') }}"}
    - run: make docs book
    - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
      with: {name: book, path: target/book}
