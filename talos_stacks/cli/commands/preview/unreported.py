"""Find the differences of a preview whose program has reported none, from the stack's files and its state.

The program reports none before a node is configured, while a config is unknown, or without a ``Cluster``.
"""

from dataclasses import replace

from talos_stacks.cli.commands.preview.rollout import removed_nodes, step_kinds
from talos_stacks.cli.configs.rendered_configs import prepare
from talos_stacks.cli.deployed.cluster_context import load_topology
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.core.errors import CliError
from talos_stacks.engine.preview import PulumiPreview
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.lifecycle.updates.differences import DesiredConfigs, find_differences, unconfigured_members
from talos_stacks.lifecycle.updates.found_work import with_found_work
from talos_stacks.lifecycle.updates.pending import PendingChanges, compare_nodes
from talos_stacks.machinery import ConfigError
from talos_stacks.state.deployed import DeployedState, InstalledTalos
from talos_stacks.state.differences import ClusterDifference, Differences


def compare_without_state(stack: StackFile, digest: PulumiPreview) -> ClusterDifference | None:
    """Compare the stack file with an empty state. Return None if the file has no valid cluster."""
    try:
        topology = load_topology(stack).ignoring_holds()
    except CliError:  # the stack is a foundation, or its program defines the cluster
        return None
    # If the state was only unreadable, its removals must still be shown.
    state = _refreshed(DeployedState(memberships=removed_nodes(digest)), digest)
    return compare_nodes(PendingChanges(topology, state), unconfigured_members(state))


def compare_with_state(stack: StackFile, digest: PulumiPreview, state: DeployedState) -> Differences:
    """Render the configs, and compare them as the program does. Raises CliError."""
    prepared = prepare(stack, state)
    plan = replace(prepared.plan, topology=prepared.plan.topology.holding(digest.outage.held))
    state = _refreshed(as_found_by_program(stack, state, digest), digest)
    texts = {node.name: prepared.final(node) for node in plan.topology.nodes if node.name in state.configurations}
    try:
        return find_differences(DesiredConfigs(plan, state.bundle, state.config, texts), state)
    except ConfigError:
        raise CliError(f"a machine config in the state of {stack.name} cannot be parsed") from None


def as_found_by_program(stack: StackFile, state: DeployedState, digest: PulumiPreview) -> DeployedState:
    """Return the state with what the program has found of an unfinished update. Raises CliError."""
    try:
        return with_found_work(state, digest.report.found)
    except KeyError:
        raise CliError(f"the state of {stack.name} has changed during the preview; run this command again") from None


def _refreshed(state: DeployedState, digest: PulumiPreview) -> DeployedState:
    """Return the state with the values that the steps start from. A preview does not store what it has refreshed."""
    state = replace(state, reset_nodes=frozenset())  # A reset node has a step, unless it is back.
    for step in digest.steps:
        kinds = step_kinds(step)
        if StepKind.UPGRADE in kinds:
            installed = InstalledTalos(step.old["version"], step.old["schematic"])
            state = replace(state, releases={**state.releases, step.name: installed})
        elif StepKind.KUBERNETES in kinds:
            observed = {entry["node"]: entry["images"] for entry in step.old.get("nodes", ())}
            state = replace(state, kubernetes={**state.kubernetes, **observed})
        elif StepKind.REMOVAL in kinds and step.old.get("stage"):
            state = replace(state, reset_nodes={*state.reset_nodes, step.name})
        elif StepKind.KUBEADM_REMOVAL in kinds:
            state = replace(state, removed_kubeadm_nodes=state.removed_kubeadm_nodes - {step.name})
    return state
