# `make help` lists what there is to do.
.DEFAULT_GOAL := help
SHELL := bash
.SHELLFLAGS := -eu -o pipefail -c
BIN := .venv/bin

.PHONY: help
help: ## this list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 16

# `talos-stacks new` links .venv to the environment that it is in. Elsewhere, as in a pipeline, one is made here.
$(BIN)/talos-stacks:
	@echo "==> Python packages, as in requirements.txt"
	@rm -rf .venv
	@python3 -m venv .venv
	@$(BIN)/python -m pip install --quiet --disable-pip-version-check -r requirements.txt || { rm -rf .venv; exit 1; }

.PHONY: setup
setup: $(BIN)/talos-stacks ## the program in .venv; after a change in requirements.txt remove .venv first

.PHONY: check
check: setup ## what is wrong with the stack files and patches
	@$(BIN)/talos-stacks check

include stacks.mk
