# Common development tasks. `make` lists them.
.DEFAULT_GOAL := help
.PHONY: help drill test test-local test-docker test-kubernetes test-long reference lint check bench dist docs schema

CARGO ?= cargo
export RUSTC_WRAPPER ?= $(CURDIR)/.ci/rustc

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  make %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

drill: ## run a drill: five nodes in three datacenters lose the leader's datacenter
	$(CARGO) run --locked --package firedrill --no-default-features -- run scenarios/leader-datacenter-loss.yaml

# The tiers of the tests: see docs/development.md. ARGS passes options or a filter to nextest.
TEST = CARGO="$(CARGO)" .ci/test
PART_logic = not package(=firedrill) | test(/^(figures|simulator)::/)
PART_accuracy = binary(=accuracy) - ($(PART_logic))

test: ## test the logic, and run a dozen short drills; needs neither root nor a server
	$(if $(ARGS),,$(CARGO) test --locked --doc)
	$(TEST) default $(ARGS)

test-local: ## test clients, agents and local nodes with real servers and the kernel
	$(TEST) local $(ARGS)

test-docker: ## run the tests of the Docker target
	$(TEST) docker $(ARGS)

test-kubernetes: ## run the tests of the Kubernetes target
	$(TEST) kubernetes $(ARGS)

test-long: ## run the other tests; PART is one of logic, accuracy, agent, cli, clients, contract, local, docker, kubernetes
	$(TEST) long $(if $(PART),--filterset '$(or $(PART_$(PART)),binary(=$(PART)))') $(ARGS)

reference: ## score the verdicts on real systems; BUSY=1 keeps the machine busy, ARGS=--help shows the options
	$(CARGO) build --locked --release --package firedrill
	.ci/python install
	.ci/javascript install
	FIREDRILL_TEST_BINARY="$(CURDIR)/target/$$(rustc --print host-tuple)/release/firedrill" \
		$(CARGO) run --locked --bin firedrill-reference -- $(if $(filter 1,$(BUSY)),--busy) $(ARGS)

lint: ## check formatting, lints, the types of Python and JavaScript, licences and advisories
	$(CARGO) fmt --all --check
	$(CARGO) clippy --locked --all-targets -- --deny warnings
	.ci/python lint
	.ci/javascript lint
	@CARGO="$(CARGO)" .ci/deny

check: lint test ## run `make lint` and `make test`

bench: ## measure the cost of recording, load, HTTP requests, lookups, generators, subscribers, checks and reports, the delay of faults, the overhead on Docker and Kubernetes, and a whole suite
	$(CARGO) bench --locked --bench workload --bench check --bench report --bench drill --bench http --bench lookups --bench generators --bench messages --bench docker --bench suite --bench kubernetes
	$(CARGO) bench --locked --package firedrill-agent --bench calls

dist: ## build the static release binary and its packages in target/packages (slow)
	$(CARGO) build --package firedrill --profile dist --locked
	packaging/pack target/$$(rustc --print host-tuple)/dist/firedrill

docs: ## build the manual as a book with a search in target/book, and check its links
	.ci/docs

schema: ## write the JSON Schema of scenarios, and the generated parts of the manual
	$(CARGO) run --quiet --locked -- schema > scenarios/scenario.schema.json.new
	mv scenarios/scenario.schema.json.new scenarios/scenario.schema.json
	UPDATE_DOCS=1 $(TEST) default --filterset 'test(/is_current|are_current/)'
