"""Add to the differences what only the steps of a Pulumi preview show: replacements, VM changes and the targets."""

from collections.abc import Mapping
from dataclasses import replace

from talos_stacks.engine.preview import PreviewStep, PulumiPreview
from talos_stacks.lifecycle.rollout.plan import RolloutPlan, RolloutStep, StepKind, UpdateFacts, plan_rollout
from talos_stacks.state.differences import ClusterDifference, ConfigChange
from talos_stacks.state.inputs import reboot_causes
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


def plan_of(
    digest: PulumiPreview, cluster: ClusterDifference, edited: Mapping[str, ConfigChange | None] | None = None
) -> RolloutPlan:
    """Return the plan of the previewed update. ``edited`` has the ``running_config`` of nodes with manual edits."""
    moves_back = {(name, StepKind.MOVE) for name in digest.report.found.addresses}  # Pulumi never stored the move.
    facts = UpdateFacts(
        replaced={step.name for step in digest.steps if step.kind == "Membership" and step.op == "replace"},
        machines=_missed_machine_changes(digest, cluster) | _machine_changes(digest, cluster),
        is_partial=digest.is_partial,
        selected=_selected_steps(digest, cluster) | moves_back,
        growing=set(digest.report.growing),
    )
    nodes = dict(cluster.nodes)
    unconfigured = {step.name for step in digest.steps if step.kind == "ConfigurationApply" and step.op == "create"}
    for name in (nodes.keys() & unconfigured) - facts.replaced:
        if not nodes[name].is_kubeadm:  # A kubeadm machine leaves before the successor with its name joins.
            nodes[name] = replace(nodes[name], is_deployed=False)
    for name, change in (edited or {}).items():
        nodes[name] = replace(nodes[name], running_config=change)
    plan = plan_rollout(replace(cluster, nodes=nodes), facts)
    own = dict.fromkeys(digest.report.machine_updates, (RolloutStep(StepKind.MACHINE, drains=True, reboots=True),))
    steps = {name: (*own.get(name, ()), *plan.steps.get(name, ())) for name in nodes}
    return replace(plan, steps={name: node_steps for name, node_steps in steps.items() if node_steps})


def removed_nodes(digest: PulumiPreview) -> frozenset[str]:
    """Return the nodes that retire or get a new machine."""
    return frozenset(step.name for step in digest.steps if StepKind.REMOVAL in step_kinds(step))


def step_kinds(step: PreviewStep) -> tuple[StepKind, ...]:
    """Return the kinds of the plan's steps that a step of Pulumi carries out."""
    if step.is_machine_update:
        return (StepKind.MACHINE,)
    if step.kind == "Departure" and step.op != "delete":
        return (StepKind.KUBEADM_REMOVAL,)
    return _STEP_KINDS.get((step.kind, step.op), ())


def _selected_steps(digest: PulumiPreview, cluster: ClusterDifference) -> set[tuple[str, StepKind]]:
    """Pulumi has no step for what is not targeted, or for what a refresh has found done."""
    names = list(cluster.nodes)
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


def _machine_changes(digest: PulumiPreview, cluster: ClusterDifference) -> dict[str, bool]:
    causes = PLATFORMS[cluster.platform].reboots
    updates = (
        step for step in digest.steps if step.is_machine_update and step.name not in digest.report.machine_updates
    )
    return {step.name: bool(reboot_causes(step.old_inputs, step.new, causes, step.old)) for step in updates}


def _missed_machine_changes(digest: PulumiPreview, cluster: ClusterDifference) -> dict[str, bool]:
    """Pulumi has no step for the VM of a held node, which also does not go down."""
    changes = {name: digest.report.machines.get(name) for name in cluster.held}
    return {name: False for name, change in changes.items() if change and change.old != change.new}
