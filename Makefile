# Common development tasks. `make` lists them.
.DEFAULT_GOAL := help
.PHONY: help drill test test-docker test-kubernetes test-long lint check bench dist schema

CARGO ?= cargo

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  make %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

drill: ## run a drill: five nodes in three datacenters lose the leader's datacenter
	$(CARGO) run --locked --package firedrill --profile drill --no-default-features -- run scenarios/leader-datacenter-loss.yaml

# The tiers of the tests: see docs/development.md. ARGS passes options or a filter to nextest.
TEST = CARGO="$(CARGO)" .ci/test

test: ## run the tests that need neither Docker nor Kubernetes
	$(if $(ARGS),,$(CARGO) test --locked --doc)
	$(TEST) default $(ARGS)

test-docker: ## run the tests of the Docker target
	$(TEST) docker $(ARGS)

test-kubernetes: ## run the tests of the Kubernetes target
	$(TEST) kubernetes $(ARGS)

test-long: ## run the repetitions, matrices, heavy servers and guests, and the property tests with a new seed
	$(TEST) long $(ARGS)

lint: ## check formatting, lints, the types of Python and JavaScript, licences and advisories
	$(CARGO) fmt --all --check
	$(CARGO) clippy --locked --all-targets -- --deny warnings
	.ci/python lint
	.ci/javascript lint
	@CARGO="$(CARGO)" .ci/deny

check: lint test ## run `make lint` and `make test`

bench: ## measure the cost of recording, load, HTTP requests, generators, subscribers, checks and reports, the delay of faults, and the overhead on Docker and Kubernetes
	$(CARGO) bench --locked --bench workload --bench check --bench report --bench drill --bench http --bench generators --bench messages --bench docker --bench kubernetes
	$(CARGO) bench --locked --package firedrill-agent --bench calls

dist: ## build the static release binary and its packages in target/packages (slow)
	$(CARGO) build --package firedrill --profile dist --locked
	packaging/pack target/$$(rustc --print host-tuple)/dist/firedrill

schema: ## write the JSON Schema of scenarios, for editors
	$(CARGO) run --quiet --locked -- schema > scenarios/scenario.schema.json.new
	mv scenarios/scenario.schema.json.new scenarios/scenario.schema.json
