"""Add to the pending changes what only a Pulumi preview knows: refreshed values, VM changes and the targets."""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from talos_stacks.cli.commands.preview.pulumi_preview import PulumiPreview, Step
from talos_stacks.deployed.pending import PendingChanges
from talos_stacks.deployed.planning import UpdateFacts, plan_changes
from talos_stacks.deployed.state import DeployedState, InstalledTalos
from talos_stacks.lifecycle.rollout.steps import RolloutPlan, StepKind
from talos_stacks.pulumi_state.inputs import reboot_causes
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms import PLATFORMS

_STEP_KINDS = {
    ("Membership", "update"): (StepKind.MOVE,),
    ("Membership", "delete"): (StepKind.REMOVAL,),
    ("Membership", "replace"): (StepKind.REMOVAL, StepKind.JOIN),
    ("Release", "update"): (StepKind.UPGRADE,),
    ("Kubernetes", "update"): (StepKind.KUBERNETES,),
    ("ConfigurationApply", "create"): (StepKind.JOIN,),
    ("ConfigurationApply", "update"): (StepKind.CONFIG,),
}


def plan_of(digest: PulumiPreview, pending: PendingChanges, running: Mapping[str, str] | None = None) -> RolloutPlan:
    """Return the plan of the previewed update. ``running`` has the configs that the nodes were found to run."""
    moves_back = {(name, StepKind.MOVE) for name in pending.state.ahead.addresses}  # Pulumi never stored the move.
    facts = UpdateFacts(
        replaced={step.name for step in digest.steps if step.kind == "Membership" and step.op == "replace"},
        machines=_missed_machine_changes(digest, pending.topology) | _machine_changes(digest.steps, pending.topology),
        is_partial=digest.is_partial,
        selected=_selected_steps(digest, pending.topology) | moves_back,
        running_configs=running or {},
        growing=set(digest.report.growing),
    )
    state = replace(pending.state, reset_nodes=frozenset())  # A reset node has a step, unless it is back.
    for step in digest.steps:
        state = _refreshed(state, step)
    return plan_changes(replace(pending, state=state), facts)


def step_kinds(step: Step) -> tuple[StepKind, ...]:
    """Return the kinds of the plan's steps that a step of Pulumi carries out."""
    if step.is_machine_update:
        return (StepKind.MACHINE,)
    if step.kind == "Departure" and step.op != "delete":
        return (StepKind.KUBEADM_REMOVAL,)
    return _STEP_KINDS.get((step.kind, step.op), ())


def _selected_steps(digest: PulumiPreview, topology: Topology) -> set[tuple[str, StepKind]]:
    """Pulumi has no step for what is not targeted, or for what a refresh has found done."""
    names = [node.name for node in topology.nodes]
    selected: set[tuple[str, StepKind]] = set()
    for step in digest.steps:
        for kind in step_kinds(step):
            if kind is StepKind.KUBERNETES:  # one resource for all nodes
                selected.update((name, kind) for name in names)
            else:
                selected.add((step.name, kind))
    if not digest.is_partial:  # No refresh reads a config.
        selected.update((name, StepKind.CONFIG) for name in names)
    return selected


def _machine_changes(steps: Iterable[Step], topology: Topology) -> dict[str, bool]:
    causes = PLATFORMS[topology.platform.kind].reboots
    updates = (step for step in steps if step.is_machine_update)
    return {step.name: bool(reboot_causes(step.old_inputs, step.new, causes, step.old)) for step in updates}


def _missed_machine_changes(digest: PulumiPreview, topology: Topology) -> dict[str, bool]:
    """Pulumi has no step for the VM of a held node, which also does not go down."""
    changes = {node.name: digest.report.machines.get(node.name) for node in topology.held}
    return {name: False for name, change in changes.items() if change and change.old != change.new}


def _refreshed(state: DeployedState, step: Step) -> DeployedState:
    """Return the state with the values that a step starts from. A preview does not store what it has refreshed."""
    kinds = step_kinds(step)
    if StepKind.UPGRADE in kinds:
        installed = InstalledTalos(step.old["version"], step.old["schematic"])
        return replace(state, releases={**state.releases, step.name: installed})
    if StepKind.KUBERNETES in kinds:
        observed = {entry["node"]: entry["images"] for entry in step.old.get("nodes", ())}
        return replace(state, kubernetes={**state.kubernetes, **observed})
    if StepKind.REMOVAL in kinds and step.old.get("stage"):
        return replace(state, reset_nodes={*state.reset_nodes, step.name})
    if step.kind == "ConfigurationApply" and step.op == "create":
        return replace(state, nodes={name: node for name, node in state.nodes.items() if name != step.name})
    if StepKind.KUBEADM_REMOVAL in kinds:
        return replace(state, removed_kubeadm_nodes=state.removed_kubeadm_nodes - {step.name})
    return state
