# Targets for developers and CI. Each builds what it needs: `make lab` works on a fresh machine.
.DEFAULT_GOAL := help
SHELL := bash
.SHELLFLAGS := -eu -o pipefail -c
VENV := .venv
BIN := $(VENV)/bin
# Some CI runners set this. Without cached bytecode, each of the many processes would compile every module again.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: help
help: ## list the targets
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 16

PREPARE_VENV = tools/prepare-venv $(VENV) $(if $(PYTHON),"$(PYTHON)")
PIP_INSTALL = $(BIN)/python -m pip install --quiet --disable-pip-version-check

# With this empty rule, the setup runs again if the environment's Python was removed or replaced.
$(BIN)/python:

$(BIN)/.runtime: $(BIN)/python requirements.txt requirements-build.txt pyproject.toml
	@$(PREPARE_VENV)
	@echo "==> Python packages of the program, as locked in requirements.txt; this takes about a minute, once"
	@$(PIP_INSTALL) --require-hashes --only-binary $(or $(PIP_ONLY_BINARY),:all:) -r requirements.txt -r requirements-build.txt
	@$(PIP_INSTALL) --no-deps --no-build-isolation --no-index -e .
	@touch $@

$(BIN)/.locked: $(BIN)/.runtime requirements-dev.txt
	@$(PREPARE_VENV)
	@echo "==> Python packages for development, as locked in requirements-dev.txt; this takes about a minute, once"
	@$(PIP_INSTALL) --require-hashes -r requirements-dev.txt
	@touch $@

.PHONY: runtime
runtime: $(BIN)/.runtime

.PHONY: setup
setup: $(BIN)/.locked ## create the locked Python environment in .venv

LOCK = $(BIN)/uv pip compile -q --universal --generate-hashes --no-emit-index-url --no-annotate --custom-compile-command "make lock"
.PHONY: lock
lock: setup ## update the lock files after a change to pyproject.toml
	$(LOCK) pyproject.toml -o requirements.txt
	$(LOCK) --extra dev --extra redfish pyproject.toml -o requirements-dev.txt
	echo hatchling | $(LOCK) --constraint requirements-dev.txt - -o requirements-build.txt

# The quick tests seldom wait, and each further worker would collect them all again.
test: WORKERS ?= $(if $(TESTS),4,2)
# Twice the cores of CI, because a story often waits for its machines. More would only compete for CPU.
WORKERS ?= 4
PYTEST = $(BIN)/python -m pytest -n $(WORKERS) --dist loadgroup --no-loadscope-reorder --no-header --progress -o console_output_style=classic
# The JUnit report, with all durations and skips, is out/TARGET.xml. Set REPORT to keep the reports of several partial runs.
JUNIT = --junit-xml out/$(or $(REPORT),$@).xml
TEST_TOOLS := tools library tested-kubernetes linters talhelper wheels

# Markers divide the tests into tiers. TESTS selects by path. A test builds the tools that it needs, except wheels.
.PHONY: test
test: setup $(if $(TESTS),wheels) ## run the quick tests, or any others: make test TESTS=tests/e2e
	@$(BIN)/python -m talos_stacks.simulator.tools pulumi etcd etcdutl >/dev/null
	@$(PYTEST) $(JUNIT) $(or $(TESTS),--tier fast)
	@echo "==> all tests passed; next: make lab"

.PHONY: test-integration
test-integration: setup $(TEST_TOOLS) ## run the other tests of every submission, with the stories that deploy whole stacks
	@$(PYTEST) $(JUNIT) $(or $(TESTS),--tier integration)

# Hypothesis marks its own tests, which then draw new examples too.
.PHONY: test-search
test-search: setup $(TEST_TOOLS) ## run the searches with a fresh seed, before a release: make test-search [TESTS=tests/search] [SEED=7] [N=10]
	@export SEED=$(or $(SEED),$$RANDOM); echo "==> the seed is $$SEED"; $(PYTEST) $(JUNIT) -m "search or hypothesis" $(TESTS)

PULUMI_TESTS := $(addprefix tests/e2e/test_,$(addsuffix .py,tutorial released_state upgrade repairs))
.PHONY: test-pulumi
test-pulumi: setup tools wheels ## run the stories that depend most on Pulumi's release, with the pulumi on PATH
	@$(PYTEST) $(JUNIT) $(PULUMI_TESTS)

.PHONY: durations
durations: setup ## print the slowest test files of the JUnit reports in out/
	@$(BIN)/python -m tests.slowest $(wildcard out/*.xml)

.PHONY: mutations
mutations: setup $(if $(TESTS),,$(TEST_TOOLS)) ## break the guards, and count what the tests catch: make mutations [MODULE=guards] [SAMPLE=100 SEED=7] [TESTS=tests/lifecycle/health]
	@$(BIN)/python -m tests.mutations --workers $(WORKERS) $(if $(MODULE),--module $(MODULE)) $(if $(TESTS),--tests $(TESTS)) \
		$(if $(OPERATORS),--operators $(OPERATORS)) \
		$(if $(SAMPLE),--sample $(SAMPLE)) $(if $(SEED),--seed $(SEED)) $(if $(BUDGET),--budget $(BUDGET)) $(if $(filter yes,$(RESUME)),--resume)

.PHONY: test-real
test-real: setup ## test the whole lifecycle on four real machines, which it ERASES after asking, or on a Proxmox VE host: see tests/real/README.md
	@$(BIN)/python -m tests.real

.PHONY: check
check: setup ## check formatting, lint, types and import contracts
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/mypy .
	$(BIN)/lint-imports --no-cache --no-logo

.PHONY: format
format: setup ## format the code
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

.PHONY: proto
proto: setup ## generate talos_stacks/clients/talos/gen from talos_stacks/clients/talos/proto; needs protoc
	$(BIN)/python -m tools.protobuf

TALOS_STACKS := $(BIN)/talos-stacks

.PHONY: only-lab
only-lab:
	@$(if $(filter-out lab,$(STACK)),echo "make lab is for the stack lab; for this one: $(TALOS_STACKS) rehearse --stack $(STACK)" >&2; exit 1)

# Without this check, `make lab homelab` would deploy the stack lab before it fails.
STACK_AS_TARGET = $(firstword $(foreach goal,$(filter-out lab,$(MAKECMDGOALS)),$(if $(wildcard Pulumi.$(goal).yaml),$(goal))))
.PHONY: as-variable
as-variable:
	@$(if $(STACK_AS_TARGET),echo "pass the stack as a variable: make $(firstword $(MAKECMDGOALS)) STACK=$(STACK_AS_TARGET)" >&2; exit 1)

.PHONY: lab-shell
lab-shell: as-variable runtime ## open a shell inside the lab [STACK=…: another lab]
	@$(TALOS_STACKS) lab shell --stack "$(or $(STACK),lab)"

.PHONY: lab-status
lab-status: as-variable runtime ## show the machines, faults and violated invariants of every running lab [STACK=…: one lab]
	@$(TALOS_STACKS) lab status $(if $(STACK),--stack "$(STACK)",--all)

.PHONY: lab-down
lab-down: as-variable runtime ## stop every lab and remove its files [STACK=…: one lab]
	@$(TALOS_STACKS) lab down $(if $(STACK),--stack "$(STACK)",--all)

# `make lab LAB_PLUGINS=real` uses the provider plugins on PATH instead of the fake providers.
STARTED := $(shell date +%s)
.PHONY: lab
lab: as-variable only-lab runtime ## deploy a cluster on simulated machines
	@$(TALOS_STACKS) rehearse --stack lab
	@seconds=$$(($$(date +%s) - $(STARTED))); echo "==> make lab took $$((seconds / 60)) min $$((seconds % 60)) s in all"

dist/wheels/.locked: requirements.txt
	@echo "==> wheels of all that the program needs, into dist/wheels"
	@rm -rf dist/wheels
	@$(BIN)/python -m pip download --quiet --disable-pip-version-check --require-hashes --only-binary :all: -r $< -d dist/wheels
	@touch $@

.PHONY: wheels
wheels: setup dist/wheels/.locked

.PHONY: bundle
bundle: setup tools wheels ## build an archive for air-gapped installation
	@rm -f dist/wheels/talos_stacks-*
	@$(BIN)/hatchling build -t wheel -d $(CURDIR)/dist/wheels >/dev/null
	@$(BIN)/python -m tools.release.bundle dist/wheels $(or $(ARCHIVE),dist/talos-stacks-offline.tar.gz)

.PHONY: tools
tools: setup ## find pulumi, etcd, etcdutl, helm and versitygw on PATH, or build them once
	@$(BIN)/python -m talos_stacks.simulator.tools

.PHONY: kubernetes
kubernetes: setup ## find the Kubernetes control planes for LAB_KUBERNETES=real on PATH, or build them once
	@$(BIN)/python -m talos_stacks.simulator.tools.kubernetes

.PHONY: tested-kubernetes
tested-kubernetes: setup
	@$(BIN)/python -m talos_stacks.simulator.tools.kubernetes v1.33 v1.34

.PHONY: talos-diff
talos-diff: setup ## report what a Talos release changes for this project: make talos-diff TALOS=../talos TAG=v1.16.0 [SINCE=v1.15.0] [EXTENSIONS=../extensions] [OVERLAYS=../overlays]
	@$(if $(and $(TALOS),$(TAG)),,echo "name a Git repository of Talos and a tag: make $@ TALOS=../talos TAG=v1.16.0" >&2; exit 2)
	@$(BIN)/python -m tools.talos_diff "$(TALOS)" "$(TAG)" $(if $(SINCE),--since "$(SINCE)") \
		$(if $(EXTENSIONS),--extensions "$(EXTENSIONS)") $(if $(OVERLAYS),--overlays "$(OVERLAYS)")

.PHONY: structure
structure: setup library ## regenerate talos_stacks/machinery/structure/releases from the types of Talos's Go library
	@$(BIN)/python -m tests.oracle.structure

.PHONY: arguments
arguments: setup ## regenerate the tables of flags and feature gates from the source of Kubernetes, etcd and Flannel
	@$(BIN)/python -m tools.component_arguments

.PHONY: library
library: setup ## build one release of Talos's Go library for each minor version, for the comparison with machinery/
	@$(BIN)/python -m tests.oracle

.PHONY: linters
linters: setup
	@$(BIN)/python -m tests.pipelines

.PHONY: talhelper
talhelper: setup
	@$(BIN)/python -m tests.migration.talos.programs

.PHONY: bench
bench: setup tools ## benchmark everyday commands, creation, upgrade and status with up to 500 nodes; takes up to an hour
	@$(BIN)/python -m tools.bench.day_two $(if $(AGAINST),--against "$(AGAINST)")
	@$(BIN)/python -m tools.bench.many_clusters
	@$(BIN)/python -m tools.bench.start_up
	@$(BIN)/python -m tools.bench.snapshot --output tools/bench/README.md
	@$(BIN)/python -m tools.bench.render --write $(if $(AGAINST),--against "$(AGAINST)") \
		--talhelper "$$($(BIN)/python -m tests.migration.talos.programs | tail -n 1)"
	@$(BIN)/python -m tools.bench # last, because its load would count against the next benchmark

.PHONY: golden
golden: setup ## regenerate the golden renderings in tests/golden
	@$(BIN)/python -m tests.regenerate

.PHONY: schema
schema: setup ## regenerate docs/stack.schema.json and topology/inputs.py after a change to topology/
	@$(BIN)/talos-stacks schema --write
	@$(BIN)/python -m tools.topology_inputs
	@$(BIN)/ruff format --quiet talos_stacks/topology/inputs.py

.PHONY: man
man: setup ## regenerate the man page after a change to a command's options
	@$(BIN)/python -m tools.docs.man_page

.PHONY: screenshot
screenshot: setup ## regenerate the screenshot of the rehearsal report in docs/; needs chromium
	@SCREENSHOT=docs/rehearsal.png $(BIN)/python -m pytest -q tests/cli/html_report -k picture

.PHONY: reference
reference: setup ## regenerate the reference pages of the stack file, commands, checks and example stacks
	@$(BIN)/python -m tools.docs

.PHONY: draw
draw: reference ## regenerate the diagrams of the example stacks; the same as `make reference`

.PHONY: docs
docs: setup ## build the manual as a searchable site in dist/site; a broken link is an error
	@$(BIN)/mkdocs build --strict
