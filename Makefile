# Everything that the tests and the demo run on is kept in .cache (or REDRIVE_CACHE). Cargo builds into target (or CARGO_TARGET_DIR).
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:
MAKEFLAGS += --no-print-directory
export REDRIVE_CACHE ?= $(CURDIR)/.cache

target := $(abspath $(or $(CARGO_TARGET_DIR),target))
cluster := $(REDRIVE_CACHE)/cluster
tools := $(REDRIVE_CACHE)/tools
helm := $(cluster)/bin/helm
require := tests/env/require.sh
fetch := tests/env/fetch.sh
rust_tools := cargo cc c++ make
cluster_tools := kubernetes openssl setpriv
kafka_tools := java javac mvn setpriv
programs := etcd kube-apiserver kubectl kube-controller-manager helm

.PHONY: help demo test test-all test-unit test-pods test-image test-cargo-install test-version bench test-environment \
  cluster nodes helm kafka old-kafka frameworks spring registry browser prometheus jq confluent-kafka moto gitops released \
  jemalloc-operator build release dist publish crds lint audit sbom clean rust-tools

help:
	@echo "make demo              Run an incident on a real API server and Kafka broker"
	@echo "make demo KEEP=1       Run the demo and leave it running"
	@echo "make test-unit         Run the tests that need only Rust, as cargo test does"
	@echo "make test              Also test each main feature on a real broker and API server"
	@echo "make test T=replay::packs  Set up and run the end-to-end tests with that in their names"
	@echo "make test SHARDS=crashes   Run other shards of tests/shards.txt"
	@echo "make test-all          Run every shard that has not passed on this code (docs/how-to/contributing.md lists what they need)"
	@echo "make test-image        Build and run the Dockerfile (needs root, Buildah and Podman)"
	@echo "make test-pods         Test the chart with real pods on two nodes (needs root and containerd)"
	@echo "make test-cargo-install   Install the plugin from a clone with cargo"
	@echo "make test-version KUBERNETES=1.30   Run a short end-to-end test on that Kubernetes version"
	@echo "make bench             Benchmark against Kafka's own tools (docs/performance.md)"
	@echo "make test-environment  Download and build what the tests run on"
	@echo "make build             Build target/debug/redrive and target/debug/kubectl-redrive"
	@echo "make release REGISTRY=registry.example   Build the image, chart, install.yaml and plugin into dist/ (docs/how-to/release.md)"
	@echo "make publish REGISTRY=registry.example   Push the image and the chart in dist/"
	@echo "make dist              Package only the plugin in dist/, on any platform"
	@echo "make crds              Regenerate the CRDs, the API reference and the manifests that come from the chart"
	@echo "make lint              Check formatting, clippy, scripts, workflows, Python, JavaScript types, the chart and generated files"
	@echo "make audit             Check the licenses, sources and advisories of all crates (deny.toml)"
	@echo "make sbom IMAGE=redrive   Write that image's SBOM to dist/redrive.spdx.json"
	@echo "make clean             Remove everything that was built or downloaded"

# The three steps run in parallel because the last crate compiles on one core. The demo needs no controller manager or Helm.
demo:
	@$(require) $(sort $(rust_tools) $(cluster_tools) $(kafka_tools))
	@$(MAKE) -j3 cluster kafka build programs="etcd kube-apiserver kubectl"
	@KEEP=$(KEEP) demo/run.sh

export SHARDS = unit few-seeds main
export T =
test:
	@set -f; tests/run.sh $$SHARDS

test-all:
	@tests/run.sh all

test-unit: rust-tools
	cargo test --workspace --no-fail-fast

# PODS=hung_leader runs only the tests with that prefix.
test-pods:
	@tests/env/node/run.sh --check
	@$(MAKE) nodes kafka
	@cargo test --test redrive -- install::pods::$(PODS) --list | grep ': test$$' || { echo "No test matches PODS=$(PODS)." >&2; exit 1; }
	@tests/env/node/run.sh $(target)/debug cargo test --offline --test redrive -- install::pods::$(PODS) --ignored --test-threads=1

test-image: rust-tools cluster kafka
	cargo test --test redrive -- install::image:: --ignored

# Cargo clones the repository, so this tests the last commit.
test-cargo-install: rust-tools
	cargo install --locked --force --root $(target)/installed --git "file://$(CURDIR)" kubectl-redrive
	$(target)/installed/bin/kubectl-redrive --version

# KUBERNETES is a version on conda-forge, such as 1.30, or `go` for the newest one, built from Go modules.
test-version: export REDRIVE_CLUSTER = cluster-$(KUBERNETES)
test-version: rust-tools kafka
	@[ -n "$(KUBERNETES)" ] || { echo "Name a version: make test-version KUBERNETES=1.30" >&2; exit 1; }
	@REDRIVE_KUBERNETES=$(KUBERNETES) tests/env/cluster/programs.sh $(REDRIVE_CACHE)/$(REDRIVE_CLUSTER) $(programs)
	@cargo test --test redrive -- install::versions:: install::manifests:: install::sensitive_data::

# Each benchmark runs in its own process, so that its brokers stop before the next one starts. BENCH selects benchmarks
# (docs/performance.md); `soak` and `busy` run only when they are named. By default they measure the binaries that the image ships,
# which take half an hour to build. REDRIVE_OPERATOR and REDRIVE_PLUGIN select other binaries.
BENCH ?= sending producing concurrent load age takeover previewing partitions applications originals reordering querying explaining filtering finding direct editing masking painting declaring
RUNS ?= 1
# Of the benchmarks' own code, only the parts that write to Kafka need to be fast. Optimizing the rest would double the build.
bench_profile := $(foreach crate,redrive-kafka redrive-ledger,--config profile.dev.package.$(crate).opt-level=3)
bench: export REDRIVE_OPERATOR ?= $(target)/image/redrive
bench: export REDRIVE_PLUGIN ?= $(target)/image/kubectl-redrive
bench: rust-tools test-environment
	@$(if $(filter sending filtering finding direct,$(BENCH)),$(fetch) kcat)
	@$(if $(filter $(target)/image/%,$(REDRIVE_OPERATOR) $(REDRIVE_PLUGIN)),cargo build --locked --profile image --features jemalloc)
	@mkdir -p $(target) && : > $(target)/bench.log
	@for run in $$(seq $(RUNS)); do for name in $(BENCH); do \
	  cargo test $(bench_profile) --test redrive -- bench::$$name --ignored --nocapture --test-threads=1 | tee -a $(target)/bench.log \
	  || echo "FAILED: $$name" >> $(target)/bench.log; done; done
	@python3 tests/bench/report.py $(target)/bench.log $(target)/bench.svg
	@! grep '^FAILED: ' $(target)/bench.log

test-environment: cluster kafka old-kafka frameworks registry browser prometheus jq confluent-kafka moto gitops

cluster:
	@$(require) $(cluster_tools)
	@tests/env/cluster/programs.sh $(cluster) $(programs)

nodes:
	@$(MAKE) cluster programs="$(programs) kube-scheduler kube-proxy kubelet"
	@$(fetch) syft

helm:
	@tests/env/cluster/programs.sh $(cluster) helm

kafka:
	@$(require) $(kafka_tools)
	@tests/env/kafka/build.sh $(REDRIVE_CACHE)/kafka

old-kafka:
	@$(require) $(kafka_tools)
	@tests/env/kafka/old/build.sh $(REDRIVE_CACHE)/old-kafka

frameworks:
	@$(require) $(kafka_tools)
	@tests/env/frameworks/build.sh $(REDRIVE_CACHE)/frameworks

spring:
	@$(require) $(kafka_tools)
	@tests/env/frameworks/build.sh $(REDRIVE_CACHE)/frameworks spring

registry:
	@$(require) $(kafka_tools)
	@tests/env/registry/build.sh $(REDRIVE_CACHE)/registry

browser:
	@$(fetch) node node_modules chromium nginx

prometheus:
	@$(fetch) prometheus promtool amtool jmx-exporter

jq confluent-kafka moto:
	@$(fetch) $@

gitops:
	@$(require) git
	@$(fetch) argocd redis-server
	@tests/env/gitops/build.sh

released: rust-tools
	@tests/env/released/build.sh $(REDRIVE_CACHE)/released $(target)

# There are no examples, but asking for them selects the same features as the tests do, so both share one build.
build: rust-tools
	@cargo build --bins --examples

jemalloc-operator: rust-tools
	@cargo build --bin redrive --examples --features jemalloc
	@ln -f $(target)/debug/redrive $(target)/debug/redrive-jemalloc

# cargo-auditable records the crates in each binary, where Syft and other scanners find them.
release: export PATH := $(PATH):$(cluster)/bin:$(tools)/bin
release: rust-tools
	@bash release/common.sh
	@{ command -v kubectl && command -v helm; } >/dev/null || $(MAKE) cluster programs="kubectl helm"
	@$(fetch) cargo-auditable syft
	cargo auditable build --locked --profile image --features jemalloc
	rm -rf dist
	release/build.sh $(target)/image dist

# This also runs on macOS and Windows.
dist:
	@bash release/common.sh
	@$(require) cargo
	cargo build --locked --profile image -p kubectl-redrive
	release/plugin.sh "$(target)/image" dist
	release/index.sh dist

# The index is written again because dist may have gained the files of other platforms.
publish: export PATH := $(PATH):$(cluster)/bin:$(tools)/bin
publish:
	@command -v helm >/dev/null || $(MAKE) helm
	@$(fetch) crane $(if $(SIGN),cosign)
	release/index.sh dist
	release/publish.sh dist

# The chart holds a copy of the CRDs because Helm can't read files outside a chart. The admission policies in manifests/ are rendered
# from the chart, without blank lines because those differ between Helm versions.
render = $(helm) template redrive charts/redrive -n redrive-system --set policies.anyName=true \
  --api-versions admissionregistration.k8s.io/v1/MutatingAdmissionPolicy -s templates/$(1).yaml | sed '/^ *$$/d'
rendered := policies auto-replay-policies sensitive-data-policies asker
defaults = { echo '\# Generated from values.yaml by `make crds`.'; sed '/^ *\#/d; /^$$/d' charts/redrive/values.yaml; }
crds: build helm
	$(defaults) > charts/redrive/files/defaults.yaml
	$(target)/debug/redrive crds --write crds
	cp crds/*.yaml charts/redrive/files/crds
	$(target)/debug/redrive reference --write docs/reference/api
	for name in $(rendered); do $(call render,$$name) > manifests/$$name.yaml; done

scripts = .ci/run tests/env/cluster/testcluster $(shell find demo gitops manifests release tests -name '*.sh')
lint: export PATH := $(PATH):$(tools)/bin
lint: build helm
	@$(require) cargo-fmt cargo-clippy
	@$(fetch) shellcheck actionlint ruff node node_modules
	cargo fmt --check
	cargo clippy --workspace --all-targets -- -D warnings
	cargo clippy --test redrive --test simulation -- -D warnings
	shellcheck --external-sources --source-path=SCRIPTDIR $(scripts)
	actionlint .github/workflows/*.yaml
	ruff check --no-cache --target-version py314 --line-length 120 --extend-select ANN,B,E,I,UP tests
	ruff format --no-cache --target-version py314 --line-length 120 --check $(shell find tests -name '*.py')
	$(tools)/node_modules/.bin/tsc --allowJs --checkJs --strict --noEmit --target es2022 --lib es2022,dom,dom.iterable \
	  crates/plugin/assets/*.js
	@generated=$$(mktemp -d); trap 'rm -rf "$$generated"' EXIT; \
	$(target)/debug/redrive crds --write "$$generated"; \
	for crds in crds charts/redrive/files/crds; do \
	  diff -ru --exclude=Kustomization $$crds "$$generated" || { echo "$$crds is out of date. Run: make crds" >&2; exit 1; }; \
	done
	@for name in $(rendered); do \
	  $(call render,$$name) | diff -u manifests/$$name.yaml - || { echo "manifests/$$name.yaml is out of date. Run: make crds" >&2; exit 1; }; \
	done
	@$(defaults) | diff -u charts/redrive/files/defaults.yaml - || { echo "The chart's defaults are out of date. Run: make crds" >&2; exit 1; }
	$(helm) lint --strict charts/redrive

# Advisories are downloaded from RustSec's repository. The other checks need only the crates.
CHECKS ?= advisories bans licenses sources
audit: export PATH := $(PATH):$(tools)/bin
audit:
	@$(require) cargo
	@$(fetch) cargo-deny
	cargo deny --locked --workspace --all-features check $(CHECKS)

sbom: export PATH := $(PATH):$(tools)/bin
sbom:
	@[ -n "$(IMAGE)" ] || { echo "Name an image: make sbom IMAGE=redrive" >&2; exit 1; }
	@$(fetch) syft
	SYFT_CHECK_FOR_APP_UPDATE=false syft scan "$(IMAGE)" -o spdx-json=dist/redrive.spdx.json

clean:
	cargo clean
	rm -rf .cache dist

rust-tools:
	@$(require) $(rust_tools)
