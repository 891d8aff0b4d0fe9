# `make help` lists the targets.
.DEFAULT_GOAL := help
SHELL := bash
.SHELLFLAGS := -eu -o pipefail -c
BIN := .venv/bin
IS_SUPPORTED := -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null
PYTHON ?= $(shell python3 $(IS_SUPPORTED) && echo python3 || echo python3.15)

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# `talos-stacks new` creates a .venv that reads its installation. In a fresh clone, as in CI, this rule creates one.
$(BIN)/talos-stacks:
	@"$(PYTHON)" $(IS_SUPPORTED) || { echo "error: talos-stacks needs Python 3.15 or newer; install it, or set PYTHON to its path" >&2; exit 1; }
	@echo "==> Installing the Python packages in requirements.txt"
	@rm -rf .venv
	@"$(PYTHON)" -m venv .venv
	@$(BIN)/python -I install_packages.py || { rm -rf .venv; exit 1; }

.PHONY: setup
setup: $(BIN)/talos-stacks ## install talos-stacks in .venv; remove .venv first if requirements.txt has changed
