# Aliases of talos-stacks commands, shared by the checkout and by projects that `talos-stacks new` creates.
# Targets for real stacks have no default STACK, because it could be someone's cluster.
STACKS = $(sort $(patsubst Pulumi.%.yaml,%,$(filter Pulumi.%.yaml,$(wildcard Pulumi.*.yaml))))
# For `make preview homelab`, the error suggests STACK=homelab.
SUGGESTED_STACK = $(firstword $(filter $(STACKS),$(wordlist 2,9,$(MAKECMDGOALS))))
.PHONY: named
named:
	@$(if $(STACK),,echo "STACK is not set; run: make $(filter preview up recover,$(MAKECMDGOALS)) STACK=$(or $(SUGGESTED_STACK),NAME); available stacks: $(STACKS)" >&2; exit 1)
	@$(if $(and $(filter $(STACK),$(STACKS)),$(if $(word 2,$(STACK)),,one)),,echo "there is no stack $(STACK) (Pulumi.$(STACK).yaml); available stacks: $(STACKS)" >&2; exit 1)

.PHONY: as-variable
as-variable:
	@$(if $(filter-out lab,$(SUGGESTED_STACK)),echo "pass the stack as a variable: make $(firstword $(MAKECMDGOALS)) STACK=$(SUGGESTED_STACK)" >&2; exit 1)

# The lab. `make lab LAB_PLUGINS=real` uses the provider plugins on PATH instead of the fake providers.
LAB := $(BIN)/talos-stacks-lab
# The target that installs that command. In the checkout, `setup` would also install the development tools.
LAB_SETUP ?= setup
DEFAULT_STACK = $(if $(filter 1,$(words $(STACKS))),$(STACKS),lab)

.PHONY: rehearse
rehearse: as-variable setup ## apply your changes to the committed stack on simulated machines: make rehearse STACK=homelab [TARGET=main] [SNAPSHOT=…] [VERBOSE=yes]
	@$(LAB) $(if $(SNAPSHOT),restore,up) "$(or $(STACK),$(DEFAULT_STACK))"$(if $(SNAPSHOT), "$(SNAPSHOT)")$(if $(IDENTITY), --identity "$(IDENTITY)")$(if $(filter-out no 0,$(VERBOSE)), --verbose)

.PHONY: lab-shell
lab-shell: as-variable $(LAB_SETUP) ## open a shell inside the lab [STACK=…: by default the only stack, or lab]
	@$(LAB) shell "$(or $(STACK),$(DEFAULT_STACK))"

.PHONY: lab-status
lab-status: as-variable $(LAB_SETUP) ## show the machines, faults and violated invariants of every running lab [STACK=…: one lab]
	@$(LAB) status $(if $(STACK),"$(STACK)")

.PHONY: lab-down
lab-down: as-variable $(LAB_SETUP) ## stop every lab and remove its files [STACK=…: one lab]
	@$(LAB) down $(if $(STACK),"$(STACK)")

.PHONY: preview
preview: named setup ## show what Pulumi would change in a real stack: make preview STACK=homelab
	@$(BIN)/talos-stacks pulumi preview --stack "$(STACK)"

# Pulumi's own variables for an unattended update confirm this one too.
.PHONY: up
up: named setup ## create or update a real stack, after confirmation: make up STACK=homelab
	@$(BIN)/talos-stacks up --stack "$(STACK)"$(if $(filter 1 true True TRUE,$(PULUMI_SKIP_CONFIRMATIONS) $(PULUMI_OPTION_YES)), --yes)

.PHONY: recover
recover: named setup ## recover a stack after an interrupted update: make recover STACK=homelab
	@$(if $(filter-out yes,$(FORCE)),echo "FORCE must be yes or unset" >&2; exit 1)
	@$(BIN)/talos-stacks recover --stack "$(STACK)" $(if $(FORCE),--force)$(if $(RESTORE), --restore "$(RESTORE)")
