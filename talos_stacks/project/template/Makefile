# `make help` lists the targets.
.DEFAULT_GOAL := help
SHELL := bash
.SHELLFLAGS := -eu -o pipefail -c
BIN := .venv/bin

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# `talos-stacks new` creates a .venv that reads its installation. In a fresh clone, as in CI, this rule creates one.
$(BIN)/talos-stacks:
	@echo "==> Installing the Python packages in requirements.txt"
	@rm -rf .venv
	@python3 -m venv .venv
	@$(BIN)/python -I install_packages.py || { rm -rf .venv; exit 1; }

.PHONY: setup
setup: $(BIN)/talos-stacks ## install talos-stacks in .venv; remove .venv first if requirements.txt has changed
