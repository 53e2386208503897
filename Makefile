# All tasks of the project. `make help` lists them.
.DEFAULT_GOAL := help
SHELL := /bin/bash
CARGO ?= cargo
# Property tests use the same cases on every run. .cargo/config.toml sets the same for processes
# that cargo starts. `make soak` uses a random seed.
export PROPTEST_RNG_SEED ?= 20261201
# The number of concurrent test programs, and of concurrent tests in each. End-to-end tests mostly
# wait.
JOBS ?= 3
THREADS ?= --threads 2 --threads quorate-tests=4

SUITE := target/debug/suite
MESSAGES := target/suite/messages.json
# rustdoc runs the examples in comments itself, so the test runner reads its output.
DOC_OUTPUT := target/suite/doc.txt
DOC = $(if $(TEST),:,$(CARGO) test $(1) --doc --no-fail-fast >$(DOC_OUTPUT) 2>&1 || cat $(DOC_OUTPUT))
DOC_RESULTS = $(if $(TEST),,--text "doc tests=$(DOC_OUTPUT)")
# Lets the Go programs spend memory in place of CPU time.
GO_TUNING := GOGC=300
# The test programs that run longest. They start first, so that none remains alone at the end.
LONGEST := --long 'quorate-tests pods' --long 'quorate-tests it' --long 'quorate-tour it' \
  --long 'quorate-simulator it' --long 'quorate-faults it' --long 'quorate-cli it' \
  --long 'quorate-twins it' --long 'quorate-coordination it'
# The leases of this test need a responsive machine.
ALONE := --alone 'quorate-tests it=local_api::clients::holders_stop_before_their_successors_begin'
# With TEST=NAME, only tests whose names contain it, also among those that are left to `make soak`.
RUN = $(GO_TUNING) $(SUITE) --jobs $(JOBS) $(THREADS) $(LONGEST) $(ALONE) \
  --report target/suite/report.json --skipped target/skipped \
  $(if $(TEST),--filter $(TEST) --with-ignored quorate-tests)
# Tests of the plugin that need an API server are in modules named cluster, and those that need
# programs of other languages in modules named readers. The simulator's seeds would take longer than
# all the rest.
PURE := --skip cluster:: --skip readers:: --skip the_first_seeds
# Cargo prints progress and errors, and writes the list of built test programs to a file.
NOTED := --message-format=json-render-diagnostics >$(MESSAGES)
KUBE := tests/cluster/build.sh control-plane >/dev/null
# `make demo` and `make test` take a prebuilt Kubernetes if there is one. hack/prerequisites.sh has
# said why not.
PREBUILT := $(if $(KUBEBUILDER_ASSETS),,KUBEBUILDER_ASSETS=$$(hack/prebuilt.sh kubernetes 2>/dev/null))
# They are not optimized. With PROFILE=dev, they share the build of `make test-all` instead.
SHARES_BUILD := $(filter dev,$(PROFILE))
QUICK := $(if $(SHARES_BUILD),debug,quick)
QUICK_MESSAGES := $(if $(SHARES_BUILD),$(MESSAGES),target/suite/quick-messages.json)
# The shipped crates, the tour, and the test runner.
QUICK_PACKAGES := $(addprefix quorate-,crds client http-server local-api injection protection resolve \
  resolver judge logs coordination telemetry tls operator sidecar cli tour suite)
# After the control plane, because both share packages that are compiled once.
NODE := tests/cluster/build.sh node >/dev/null
# After it too. Their tests report a failure.
GO_CLIENTS := (for script in tests/interop/{kube-state-metrics,elect}/build.sh; do $$script >/dev/null; done; true)
HELM_PROGRAM := hack/helm.sh >/dev/null
# For a few tests, which would run these scripts themselves, and slow down others. Without what they
# make, these tests fail or are skipped.
FOR_FEW := for script in tests/{interop/{readers,openapi,editors,watchers,watchers/chokidar},dashboard}/build.sh \
  sdk/contract/{build,java}.sh hack/{faketime,helm3}.sh \
  "hack/debian.sh prometheus promtool docker-registry skopeo lua5.1" \
  "tests/cluster/node.sh check"; do $$script >/dev/null; done; true
TOGETHER := hack/together.sh
# These packages have no tests, and what they run is built for them separately.
UNTESTED := --exclude quorate-demo --exclude quorate-bench
# The measured programs are those of a release, which the images of pods need too. The program that
# measures adds no feature to their libraries, so these are compiled once: hack/package.sh checks it.
BUILD_MEASURED := $(CARGO) build --release --bin bench \
  -p quorate-operator -p quorate-sidecar -p quorate-cli -p quorate-bench && \
  PROFILE=release hack/release/static.sh quorate-operator quorate-sidecar kubectl-quorate >/dev/null
# With PERF=1, a profile says what the processors did during the samples.
BENCH := ulimit -Sn hard; BESIDE=$(BESIDE) $(if $(PERF),tests/bench/profiler.py) target/release/bench

.PHONY: help tools restored demo demo-stop test test-pure test-cluster test-node readers images bench \
  bench-resolve scale soak repeat chart-check manifest crds cluster lint docs book deny \
  advisories fuzz build-test soak-tenant package

help:
	@awk -f hack/help.awk -v groups='$(GROUPS_OF_TASKS)' Makefile

GROUPS_OF_TASKS := Every day: install plugin demo demo-stop check test test-all; \
  Code and docs: lint lint-scripts crds docs book dashboard dashboard-pictures; \
  Parts of the tests: test-pure test-cluster test-node test-install test-versions chart-check \
    readers repeat cluster; \
  Searches for bugs: simulate simulate-planted twins drills faults faults-check hygiene fuzz soak; \
  Measurements: bench bench-page bench-resolve scale dashboard-trace; \
  Releases: images manifest package compat deny advisories release-dry-run

# The script reads the variables from its environment, so no shell interprets them.
.PHONY: install plugin test-install
install: ## builds Quorate, and installs or upgrades it in the current context; REGISTRY= is needed except for a laptop's own cluster; SET=a=b and VALUES=FILE set values of the chart, and YES=1 does not ask
	@hack/install/install.sh

plugin: ## builds and installs only the kubectl plugin
	@hack/install/install.sh plugin

test-install: tools restored ## runs make install in a new clone, on a real node with a registry, as root
	@$(TOGETHER) '$(KUBE) && $(HELM_PROGRAM) && $(NODE)' \
	  '$(CARGO) build --workspace $(UNTESTED) --bin with-cluster'
	@target/debug/with-cluster --node hack/install/on-node.sh

tools: # prints missing tools before anything is built
	@hack/prerequisites.sh $(MAKECMDGOALS)

restored: # restores libraries that this machine has built before, if this clone has none
	@hack/cache.sh restore-rust
	@mkdir -p target/suite

.PHONY: restored-quick build-demo build-quick test-quick test-all
restored-quick:
	@hack/cache.sh restore-rust $(QUICK)
	@mkdir -p target/suite

build-demo: tools restored-quick
	@echo "Building operator, sidecar and demo (takes a few minutes the first time)" >&2
	@$(if $(KUBECONFIG),,$(PREBUILT)) $(TOGETHER) $(if $(KUBECONFIG),,'$(KUBE)') \
	  '$(CARGO) build --profile $(or $(SHARES_BUILD),quick) --workspace --bin quorate-operator --bin quorate-sidecar --bin demo $(if $(KEEP),--bin kubectl-quorate)'

demo: build-demo ## a halted release, a config that becomes files, a canary, a lock and more; ACT=quorum uses three clusters, KUBECONFIG=… an existing one, KEEP=1 leaves it running
	@$(if $(KUBECONFIG),,$(PREBUILT)) KEEP=$(KEEP) ACT=$(ACT) target/$(QUICK)/demo

demo-stop: ## ends the demo that KEEP=1 left running
	@hack/demo-stop.sh

test: $(if $(TEST),test-all,test-quick) ## runs the quick tests of the shipped crates, and each main feature once on a real node; TEST=NAME selects among all tests instead

build-quick: tools restored-quick
	@$(PREBUILT) $(TOGETHER) \
	  '$(CARGO) build --profile quick $(QUICK_PACKAGES:%=-p %) -p quorate-demo --bins --tests --message-format=json-render-diagnostics >$(QUICK_MESSAGES)' \
	  '$(KUBE) && if tests/cluster/node.sh check >/dev/null; then $(HELM_PROGRAM) && $(NODE); fi'
	@[ "$$(id -u)" != 0 ] || PROFILE=quick hack/release/static.sh >/dev/null
	@hack/cache.sh save-rust quick || echo "The libraries of Rust are not saved for other clones" >&2

test-quick: $(if $(SHARES_BUILD),build-test,build-quick)
	@$(PREBUILT) $(GO_TUNING) hack/quick-tests.sh target/$(QUICK) --jobs $(JOBS) $(PURE) \
	  $(QUICK_PACKAGES:%=--package %) $(QUICK_MESSAGES)

# Builds programs, tests and the demo once, and the Go programs at the same time. The static
# programs are linked last, since tests run those that they replace.
build-test: tools restored
	@$(TOGETHER) '$(CARGO) build --workspace --exclude quorate-bench --bins --tests --examples $(NOTED)' '$(KUBE) && $(HELM_PROGRAM) && $(NODE) && $(GO_CLIENTS)' '$(FOR_FEW)'
	@[ "$$(id -u)" != 0 ] || hack/release/static.sh >/dev/null
	@hack/cache.sh save-rust || echo "The libraries of Rust are not saved for other clones" >&2
	@hack/skew.sh >/dev/null || true # after the libraries are saved; its test reports a failure

# With AFTER=REPORT, it leaves out the tests of that earlier run, and with WITHOUT=FILE those that
# the file names.
test-all: build-test ## runs all tests but those of soak; TEST=NAME selects those whose names contain it
	@$(call DOC,--workspace)
	@$(RUN) $(AFTER:%=--after %) $(if $(WITHOUT),$$(sed -n 's/^[a-z]/--skip &/p' $(WITHOUT))) \
	  $(DOC_RESULTS) $(MESSAGES)

test-pure: restored ## runs the quick tests that need no API server
	@$(CARGO) build --workspace $(UNTESTED) --exclude quorate-tests --exclude quorate-tour --bins --tests $(NOTED)
	@$(call DOC,--workspace --exclude quorate-tests)
	@$(RUN) $(PURE) $(DOC_RESULTS) $(MESSAGES)

# Demo and bench have no tests. They are selected so that all libraries have the features of the
# other builds. With the test runner, there is always a test to run.
.PHONY: check
check: restored lint check-docs ## checks formatting, linters and docs, and runs the quick tests of the crates that differ from BASE=main
	@tests/simulator/planted.sh --check
	@$(CARGO) build --quiet --workspace $(UNTESTED) --bin suite
	@changed=$$(hack/changed.py $(or $(BASE),main)) && \
	  $(CARGO) build $$changed -p quorate-demo -p quorate-bench -p quorate-suite --tests $(NOTED)
	@$(RUN) $(PURE) $(MESSAGES)

test-cluster: build-test ## runs the tests on real control planes
	@$(RUN) --package quorate-tests --package quorate-cli --package quorate-faults \
	  --package quorate-twins --package quorate-tour --package quorate-sim-api-server $(MESSAGES)

test-node: build-test ## runs the tests with real pods on a real node; as root, and installs containerd and other packages by apt-get
	@$(RUN) --package quorate-tests --package quorate-tour --filter node:: --filter readme:: \
	  --filter released:: --filter first_hour:: --filter quick_start:: --filter two_pods_share --filter watchers:: --filter drills:: $(MESSAGES)

.PHONY: drills
drills: build-test ## makes bad and good changes to real applications, and prints what each costs; as root; DRILLS=TEXT selects the rows that contain it
	@DRILLS='$(DRILLS)' $(CARGO) test --workspace $(UNTESTED) --test pods drills:: -- --nocapture

.PHONY: twins
twins: tools restored ## runs drawn scenarios with and without Quorate, and compares them; SEEDS=300 from FROM=1000000, AT_ONCE=30; FROM=10000000000 draws configs with sidecars; SEED= replays one; OPERATOR= names another operator program
	@$(TOGETHER) '$(KUBE) && $(HELM_PROGRAM) && $(NODE)' \
	  '$(CARGO) build --workspace $(UNTESTED) --bin twins --bin quorate-operator'
	@$(GO_TUNING) target/debug/twins $(if $(SEED),--seed=$(SEED),$(FROM:%=--from=%) $(SEEDS:%=--seeds=%)) \
	  $(AT_ONCE:%=--at-once=%) $(OPERATOR:%=--operator=%) $(ARGS)

.PHONY: test-versions
test-versions: tools restored ## runs tests of chart, injection, policies, rollouts and locks on other API servers, and prints a table; K8S="1.31.14 1.37.2" selects versions
	@$(TOGETHER) '$(CARGO) build --workspace $(UNTESTED) --bins --test it $(NOTED)' '$(KUBE) && $(HELM_PROGRAM) && $(NODE)'
	@hack/versions.py $(MESSAGES) $(or $(K8S),1.31.14 1.35.4 1.37.2 1.38.0)

.PHONY: dashboard dashboard-trace dashboard-pictures with-operator
DASHBOARD := target/debug/with-operator tests/dashboard/run.sh

with-operator: tools restored
	@$(TOGETHER) '$(KUBE)' \
	  '$(CARGO) build -p quorate-operator -p quorate-sidecar -p quorate-cli -p quorate-harness --bins'

dashboard: with-operator ## serves the dashboard with sample objects; a reload shows changes of cli/web
	@$(DASHBOARD) serve.js

dashboard-trace: with-operator ## measures the dashboard's updates with 500 pods, by Chromium's trace
	@$(DASHBOARD) trace.js

dashboard-pictures: with-operator ## takes the pictures of docs/reference/dashboard.md
	@$(DASHBOARD) pictures.js

readers: restored ## writes hostile values in all formats, and prints how many each reader gets right: PyYAML, SnakeYAML, kubelet …
	@$(CARGO) test --quiet -p quorate-resolve --test it readers:: -- --nocapture --test-threads 1

repeat: build-test ## repeats the end-to-end tests on a busy machine; TIMES=10, TEST=NAME selects some
	@$(GO_TUNING) hack/repeat.sh $(or $(TIMES),10) $(TEST)

images: tools $(if $(filter dev,$(PROFILE)),restored) ## builds the images as OCI archives in target/images; PROFILE=release optimizes them fully
	@export PROFILE=$(or $(PROFILE),clone); \
	  programs=$$(hack/release/static.sh quorate-operator quorate-sidecar images) && "$$programs/images"

.PHONY: release-dry-run
release-dry-run: tools restored ## builds a release in target/dist/files, and installs it on a real node; as root; PROFILE=dev is faster
	@PROFILE=$(PROFILE) hack/release/dry-run.sh

bench: tools restored $(if $(PART)$(RIVALS),,bench-resolve) ## measures latency, memory and rollouts; tests/bench/README.md has the options
	@$(TOGETHER) '$(KUBE) && $(NODE)' '$(BUILD_MEASURED)'
	@$(BENCH) $(if $(RIVALS),rivals,$(PART))
	@tests/bench/figures.py report

.PHONY: bench-page
bench-page: tools restored ## measures the generated tables of docs/benchmarks.md in one run, and fills them; as root, on an idle machine
	@$(TOGETHER) '$(KUBE) && $(NODE)' '$(BUILD_MEASURED)'
	@rm -f target/bench/results.json
	@$(BENCH) rivals
	@$(BENCH) pods
	@export SIZES=100 REST=60; $(BENCH) protection
	@$(BENCH) sidecar-memory
	@export REST=0; $(BENCH) scale-sidecars
	@export SIZES=1000,10000 SAMPLES=20 PODS=0 REST=0; $(BENCH) scale-configs
	@tests/bench/figures.py publish

scale: tools restored ## measures growth to 5,000 sidecars and 10,000 configs
	@$(TOGETHER) '$(KUBE)' '$(BUILD_MEASURED)'
	@$(BENCH) $(if $(PART),scale-$(PART),growth)

bench-resolve: ## measures resolving 10, 1,000 and 100,000 keys, and what a worker process adds
	$(CARGO) bench -p quorate-resolve -p quorate-resolver -p quorate-bench --bench resolve --bench worker

soak: $(if $(PART),soak-$(PART),build-test) ## runs property tests and tests with faults a hundred times as long; QUORATE_SEED= repeats a run; PART=nightly only runs the tests that CI leaves out, and repeats the others with more seeds, applications and releases; PART=fresh only runs demo and test in a new clone with empty caches; PART=tenant runs a hostile tenant beside a good one instead, for QUORATE_SOAK=600 seconds
	@$(if $(PART),:,hack/soak.sh)

.PHONY: soak-nightly soak-fresh
soak-nightly: build-test
	@$(GO_TUNING) hack/soak.sh nightly

soak-fresh:
	@hack/fresh.sh

soak-tenant: tools restored
	@$(TOGETHER) '$(KUBE) && $(HELM_PROGRAM)' '$(BUILD_MEASURED)'
	@QUORATE_SEED=$${QUORATE_SEED:-$$RANDOM} target/release/bench tenant

# Long runs are optimized. PROFILE=dev uses the build of the tests instead.
LONG := target/$(if $(filter dev,$(PROFILE)),debug,soak)
BUILD_LONG := $(CARGO) build $(if $(filter dev,$(PROFILE)), \
  --workspace $(UNTESTED) --bins --tests --examples, \
  --profile soak -p quorate-operator -p quorate-sidecar -p quorate-faults -p quorate-simulator)

.PHONY: build-faults faults faults-check hygiene
build-faults: tools restored
	@$(TOGETHER) '$(KUBE) && $(HELM_PROGRAM)' '$(BUILD_LONG)'

# A run continues in its folder, so other code or other faults get another one.
FAULT_RUN = $(or $(FOLDER),target/faults/$(shell git describe --always --dirty)-$(or $(SEED),1)$(FAULTS:%=-%))

faults: build-faults ## runs the real programs under faults, and checks their histories; SEED=1, ROUNDS=13, FAULTS=a,b chooses them; continues an interrupted run
	@$(LONG)/faults run $(FAULT_RUN) $(SEED:%=--seed=%) $(ROUNDS:%=--rounds=%) $(FAULTS:%=--faults=%) $(ARGS)

faults-check: restored ## checks the histories of a fault run again, without a cluster; FOLDER= names them
	@$(BUILD_LONG)
	@$(LONG)/faults check $(FAULT_RUN)

hygiene: build-faults ## runs the events of two hours in about ten minutes, and prints which resources grow
	@$(LONG)/faults hygiene target/hygiene $(ARGS)

# The default seeds include every scenario: see `of` in tests/simulator/src/scenarios/mod.rs.
.PHONY: simulate simulate-planted
simulate: restored ## runs operators, sidecars and clients under faults in virtual time; SEEDS= and FROM= choose other seeds than 450 to 999; SEED= replays one
	@$(BUILD_LONG)
	@$(LONG)/simulator $(if $(SEED),--seed $(SEED),--jobs $(JOBS) \
	  --from $(or $(FROM),$(if $(SEEDS),0,450)) --seeds $(or $(SEEDS),550)) $(ARGS)

simulate-planted: restored ## plants bugs, and prints how many seeds find each; PATCH=FILE plants yours; PROFILE=dev builds less
	@PROFILE=$(PROFILE) tests/simulator/planted.sh $(PATCH)

fuzz: restored ## fuzzes every parser for FOR=120 seconds; TEST=NAME selects a target
	@tests/fuzz/run.sh $(or $(FOR),120) $(TEST)

chart-check: build-test ## tests the chart: lint, every value toggle on a real API server, install, upgrade, uninstall
	@$(RUN) --package quorate-tests --filter chart:: $(MESSAGES)

.PHONY: compat
compat: build-test ## checks the interfaces of the latest release, and the stored objects of all releases; REPLAYS=all also replays the protected workloads of the middle releases; RELEASE=NAME then records this commit as one, and raises the version
	@tests/compat/run.sh $(MESSAGES) $(RELEASE)

manifest: ## writes the one-file install manifest to target/quorate.yaml
	@mkdir -p target
	@charts/manifest.sh $(HELM_ARGS) >target/quorate.yaml.new && mv target/quorate.yaml.new target/quorate.yaml
	@echo target/quorate.yaml

crds: ## generates crds/*.yaml, their copy in the chart, crds/schemas and docs/reference/api.md
	$(CARGO) run -q -p quorate-crds --example crdgen crds docs/reference/api.md
	cp crds/*.yaml charts/quorate/files/crds

cluster: ## builds the control plane
	@tests/cluster/build.sh control-plane

.PHONY: lint-scripts
lint-scripts: ## lints Python, shell, Go, Java and JavaScript, and checks the types of Python
	@hack/python.sh hack/lint/lint.py

lint: lint-scripts ## checks formatting, the width of texts, clippy, and the other languages
	$(CARGO) fmt --all --check
	hack/docs.py width
	$(CARGO) clippy --workspace --all-targets -- -D warnings

.PHONY: check-docs
check-docs:
	hack/docs.py links
	tests/bench/figures.py check

docs: check-docs ## checks links, and builds the documentation of the crates in target/doc without warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --no-deps --keep-going

book: ## builds the documentation as a book in target/book
	@mdbook=$$(hack/mdbook.sh) && $$mdbook build && hack/docs.py book

package: ## packages quorate-coordination and the crates that it needs, and builds the packages
	@hack/package.sh

deny: ## checks the licences and sources of all dependencies
	@deny=$$(hack/deny.sh) && $$deny --locked --log-level error check bans licenses sources

advisories: ## checks all dependencies for known vulnerabilities; needs the network
	@deny=$$(hack/deny.sh) && $$deny --locked check advisories
