# What is built for the tests and the demo is kept in .cache (or REDRIVE_CACHE), the crate in target (or CARGO_TARGET_DIR).
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:
export REDRIVE_CACHE ?= $(CURDIR)/.cache

target := $(abspath $(or $(CARGO_TARGET_DIR),target))
cluster := $(REDRIVE_CACHE)/cluster
helm := $(cluster)/bin/helm
rust_tools := cargo cc c++ make
environment_tools := kubernetes openssl setpriv java javac mvn
programs := etcd kube-apiserver kubectl kube-controller-manager helm

.PHONY: help demo test test-pods test-version bench test-environment cluster helm kafka build dist crds lint audit sbom clean tools rust-tools lint-tools

help:
	@echo "make demo              shows Redrive at work on a real API server and a real Kafka broker"
	@echo "make demo KEEP=1       the same, and leaves it running"
	@echo "make test              all tests"
	@echo "make test-pods         the chart as real pods on two nodes; needs root and containerd"
	@echo "make test-version KUBERNETES=1.30   the whole in short on that version of Kubernetes"
	@echo "make bench             measures, beside Kafka's own tools (docs/performance.md)"
	@echo "make test-environment  builds only what the tests and the demo run on"
	@echo "make build             the operator and the plugin: target/debug/redrive, target/debug/kubectl-redrive"
	@echo "make dist              the plugin for this machine, packed for krew, in dist/"
	@echo "make crds              writes crds/ and docs/reference/api.md anew from crates/api, and manifests/policies.yaml from the chart"
	@echo "make lint              format, clippy, the chart, and whether crds/ is up to date"
	@echo "make audit             licences, sources and advisories of all crates (deny.toml)"
	@echo "make sbom IMAGE=redrive   what is in that image, as dist/redrive.spdx.json"
	@echo "make clean             removes all that was built"

# All at once, as the crate itself is compiled on one core. The demo does without controllers and helm.
demo: tools
	@$(MAKE) --no-print-directory -j3 cluster kafka build programs="etcd kube-apiserver kubectl"
	@KEEP=$(KEEP) demo/run.sh

# One summary at the end with the cause of each failure, whatever number of programs cargo runs the tests in. More tests at a time than
# there are cores, as they mostly wait for a broker or a consumer. The image is built and tried only where its base images are named.
test: export RUST_TEST_THREADS ?= 7
test: tools test-environment build
	@{ tests/run.sh; \
	  [ -z "$${REDRIVE_BUILD_IMAGE:-}" ] || cargo test --workspace --test redrive -- image:: --ignored; } | awk ' \
	  { print; fflush() } \
	  /^test .* ignored, / { left_out = left_out $$0 "\n" } \
	  lines > 0 && lines-- { causes = causes substr($$0, 1, 400) "\n" } \
	  /^thread .* panicked at / { causes = causes $$0 "\n"; lines = 1 } \
	  /^test result:/ && $$4 + $$6 + $$8 { results = results $$0 "\n"; passed += $$4; failed += $$6; ignored += $$8 } \
	  END { printf "\n%s%s%sall tests: %d passed; %d failed; %d ignored\n", left_out, results, causes, passed, failed, ignored }'

# The upgrade begins at the released commit, which a shallow clone lacks. PODS=a_leader runs only the tests that begin so.
has_release = $(shell git cat-file -t $$(cat tests/env/released/commit) 2>/dev/null)
test-pods: tools
	@tests/env/node/run.sh --check
	@$(MAKE) --no-print-directory cluster kafka build programs="$(programs) kube-scheduler kube-proxy kubelet"
	@$(if $(has_release),tests/env/released/build.sh $(REDRIVE_CACHE)/released,echo "The upgrade is left out: git fetch --unshallow")
	@cargo test --workspace --test redrive --no-run
	@tests/env/node/run.sh $(target)/debug cargo test --offline --workspace --test redrive -- pods::$(PODS) --ignored --test-threads=1 \
	  $(if $(has_release),,--skip after_an_upgrade)

# The whole in short on another version than `make test` has: KUBERNETES=1.30, as conda-forge has it, or KUBERNETES=go, the newest, built from
# Go modules.
test-version: export REDRIVE_CLUSTER = cluster-$(KUBERNETES)
test-version: tools kafka
	@[ -n "$(KUBERNETES)" ] || { echo "which? make test-version KUBERNETES=1.30" >&2; exit 1; }
	@REDRIVE_KUBERNETES=$(KUBERNETES) tests/env/cluster/programs.sh $(REDRIVE_CACHE)/$(REDRIVE_CLUSTER) $(programs)
	@cargo test --workspace --test redrive -- versions:: manifests::

# One after the other, each in a process of its own: its brokers end with it.
# BENCH names the parts (docs/performance.md); the soak of an hour runs only so.
# What is measured are the programs as the image has them, whose build takes ten minutes or more, unless these name others.
BENCH ?= sending transactions concurrent takeover previewing partitions querying painting declaring
bench: export REDRIVE_OPERATOR ?= $(target)/image/redrive
bench: export REDRIVE_PLUGIN ?= $(target)/image/kubectl-redrive
bench: test-environment
	@$(if $(filter $(target)/image/%,$(REDRIVE_OPERATOR) $(REDRIVE_PLUGIN)),cargo build --locked --profile image --workspace --bins)
	@for part in $(BENCH); do cargo test --release --workspace --test redrive -- bench::$$part --ignored --nocapture --test-threads=1; done

test-environment: tools cluster kafka
	@tests/env/tools.sh prometheus promtool
	@tests/env/browser/tools.sh
	@tests/env/gitops/build.sh

# Etcd, the Kubernetes API server and its controllers, kubectl and helm.
cluster: | tools
	@tests/env/cluster/programs.sh $(cluster) $(programs)

helm: ; @tests/env/cluster/programs.sh $(cluster) helm

kafka: | tools
	@tests/env/kafka/build.sh $(REDRIVE_CACHE)/kafka

build: rust-tools
	@cargo build --workspace

dist: rust-tools
	cargo build --locked --profile image -p kubectl-redrive
	crates/kubectl-redrive/dist.sh $(target)/image/kubectl-redrive dist

# The chart has a copy, as helm takes no files from beside it, and who may do what is made from the chart.
# Versions of helm differ in the empty lines they leave.
from_chart = $(helm) template redrive charts/redrive -n redrive-system --set policies.anyName=true \
  --api-versions admissionregistration.k8s.io/v1/MutatingAdmissionPolicy -s templates/$(1).yaml | sed '/^ *$$/d'
defaults = { echo '\# Made from values.yaml by `make crds`.'; sed '/^ *\#/d; /^$$/d' charts/redrive/values.yaml; }
crds: build helm
	$(defaults) > charts/redrive/files/defaults.yaml
	$(target)/debug/redrive crds --write crds
	cp crds/*.yaml charts/redrive/files/crds
	$(target)/debug/redrive reference > docs/reference/api.md
	$(call from_chart,policies) > manifests/policies.yaml
	$(call from_chart,asker) > manifests/asker.yaml

lint: lint-tools build helm
	cargo fmt --check
	cargo clippy --workspace --all-targets -- -D warnings
	@generated=$$(mktemp -d); trap 'rm -rf "$$generated"' EXIT; \
	$(target)/debug/redrive crds --write "$$generated"; \
	for crds in crds charts/redrive/files/crds; do \
	  diff -ru --exclude=Kustomization $$crds "$$generated" || { echo "$$crds is not up to date: make crds" >&2; exit 1; }; \
	done
	for made in policies asker; do \
	  $(call from_chart,$$made) | diff -u manifests/$$made.yaml - || { echo "manifests/$$made.yaml is not up to date: make crds" >&2; exit 1; }; \
	done
	$(defaults) | diff -u charts/redrive/files/defaults.yaml - || { echo "the chart's defaults are not up to date: make crds" >&2; exit 1; }
	$(helm) lint --strict charts/redrive

# The advisories are fetched from RustSec's repository; the other checks need only the crates.
CHECKS ?= advisories bans licenses sources
audit:
	@tests/env/tools.sh cargo cargo-deny
	cargo deny --locked --workspace check $(CHECKS)

sbom:
	@[ -n "$(IMAGE)" ] || { echo "of which image? make sbom IMAGE=redrive" >&2; exit 1; }
	@tests/env/tools.sh syft
	SYFT_CHECK_FOR_APP_UPDATE=false syft scan "$(IMAGE)" -o spdx-json=dist/redrive.spdx.json

clean:
	cargo clean
	rm -rf .cache dist

tools: ; @tests/env/tools.sh $(rust_tools) $(environment_tools)
rust-tools: ; @tests/env/tools.sh $(rust_tools)
lint-tools: ; @tests/env/tools.sh $(rust_tools) cargo-fmt cargo-clippy
