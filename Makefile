# Common development tasks. `make` lists them.
.DEFAULT_GOAL := help
.PHONY: help drill test test-docker test-kubernetes lint check bench dist schema

CARGO ?= cargo

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  make %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

drill: ## run a drill: five nodes in three datacenters lose the leader's datacenter
	$(CARGO) run --locked --profile drill --no-default-features -- run scenarios/leader-datacenter-loss.yaml

# Test programs, grouped by the prefix of their names. The slowest ones start first. Programs after a `+` run alone:
# docker_untouched compares the state of the whole machine before and after a drill.
PROGRAMS = $(basename $(notdir $(wildcard tests/*.rs crates/*/tests/*.rs))) \
	$(notdir $(patsubst %/main.rs,%,$(wildcard tests/*/main.rs crates/*/tests/*/main.rs)))
LONG = bugs figures agent truth tls_clients etcd_drill monitoring monitoring_rates runner_killed lib cli notify \
	redis_client_cluster parsers store metamorphic
LOCAL = $(LONG) $(filter-out $(LONG) docker% kubernetes%,$(PROGRAMS))
LONG_DOCKER = docker_killed docker_engine docker_services docker docker_resources docker_remote docker_safety
DOCKER = $(LONG_DOCKER) $(filter-out $(LONG_DOCKER) docker_untouched,$(filter docker%,$(PROGRAMS))) + docker_untouched
LONG_CLUSTER = kubernetes_killed kubernetes_outage kubernetes_machines kubernetes_restricted kubernetes_anywhere kubernetes_shipped
CLUSTER = $(LONG_CLUSTER) $(filter-out $(LONG_CLUSTER),$(filter kubernetes%,$(PROGRAMS)))

test: ## run the tests that need neither Docker nor Kubernetes
	$(CARGO) test --locked --doc
	@CARGO="$(CARGO)" tests/run local $(LOCAL)

# These programs mostly wait for containers, so three of them fit on a busy machine.
test-docker: ## run the tests of the Docker target
	@CARGO="$(CARGO)" MIN_JOBS=3 JOBS=4 RUST_TEST_THREADS=3 tests/run docker $(DOCKER)

test-kubernetes: ## run the tests of the Kubernetes target
	@CARGO="$(CARGO)" JOBS=3 RUST_TEST_THREADS=3 tests/run kubernetes $(CLUSTER)

lint: ## check formatting, lints, licences and advisories
	$(CARGO) fmt --all --check
	$(CARGO) clippy --locked --all-targets -- --deny warnings
	@CARGO="$(CARGO)" .ci/deny

check: ## run `make lint` and `make test` at the same time
	@ALONGSIDE="$(MAKE) lint" $(MAKE) test

bench: ## measure the cost of recording, load and checks, the delay of faults, and the overhead on Docker and Kubernetes
	$(CARGO) bench --locked --bench workload --bench check --bench drill --bench docker --bench kubernetes

# Linker flags for a small binary: no unwind tables, identical functions merged, relative relocations packed. Packed
# relocations need a C library from 2022 or later; packaging/pack runs the binary with --version, which fails with an
# older one. The flags are for lld, Rust's default linker on x86_64.
SMALL = '-Clink-arg=-Wl,--no-eh-frame-hdr,-T,.cargo/small.ld,--icf=all,-z,pack-relative-relocs'

dist: ## build the small static release binary and its packages in target/packages (slow)
	$(CARGO) build --profile dist --locked --config "target.'cfg(target_arch = \"x86_64\")'.rustflags = [$(SMALL)]"
	packaging/pack target/$$(rustc --print host-tuple)/dist/firedrill

schema: ## write the JSON Schema of scenarios, for editors
	$(CARGO) run --quiet --locked -- schema > scenarios/scenario.schema.json.new
	mv scenarios/scenario.schema.json.new scenarios/scenario.schema.json
