"""Ask the running nodes for what no preview knows: manual edits, unreachable nodes and takeovers of manifests."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial

from talos_stacks.cli.commands.preview.rollout import removed_nodes
from talos_stacks.cli.commands.preview.summary import Preview
from talos_stacks.cli.commands.preview.unreported import as_found_by_program
from talos_stacks.cli.configs.compare import running_and_rendered
from talos_stacks.cli.configs.rendered_configs import PreparedStack, prepare
from talos_stacks.cli.deployed import running_configs
from talos_stacks.cli.deployed.cluster_context import accepted_credentials, load_topology, run_async
from talos_stacks.cli.deployed.node_ports import can_reach_nodes
from talos_stacks.cli.deployed.running_configs import RunningConfig
from talos_stacks.cli.deployed.stack_state import StackState
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.engine.preview import PulumiPreview
from talos_stacks.lifecycle.health.installation import reconfigure_hint
from talos_stacks.lifecycle.manifests.spec import Manifests
from talos_stacks.lifecycle.node.routes import routes_during_moves
from talos_stacks.lifecycle.rollout.changes import NodeState, compare_configs
from talos_stacks.machineconfig.impact import IMAGES
from talos_stacks.machineconfig.manual_edits import manual_edits
from talos_stacks.machineconfig.provenance.lookup import cause_finder
from talos_stacks.machineconfig.provenance.origins import origins_table
from talos_stacks.machineconfig.value_changes import ValueChange, merge_value_changes, node_effects, value_changes
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.differences import ConfigChange
from talos_stacks.topology import Node


@dataclass(frozen=True)
class QueriedNodes:
    """A preview with the manual edits and the unreachable nodes."""

    summary: Preview
    edited: Mapping[str, ConfigChange | None]
    """What the new config needs on each node that gets one, and that runs another one than the state has."""


def can_query_before_update(stack: StackFile) -> bool:
    """Return False if only the program knows the nodes, or if the ports are closed. Raises CliError."""
    return stack.has_cluster and can_reach_nodes(stack, load_topology(stack))


def query_configs(
    stack: StackFile, digest: PulumiPreview, summary: Preview, stored: StackState, *, with_all_edits: bool
) -> QueriedNodes:
    """Fetch the running configs. Only ``with_all_edits`` lists edits that the update leaves alone. Raises CliError."""
    topology, reported = load_topology(stack), digest.report.differences
    if stack.is_stored and reported:  # This update may begin or end a hold.
        topology = topology.ignoring_holds().holding(
            it.name for it in topology.nodes if it.name in reported.cluster.held
        )
    topology = topology.holding(digest.outage.held)
    state = as_found_by_program(stack, stored.decrypt(), digest)
    given_up = digest.outage.given_up
    running = [
        node for node in topology.nodes if node.name in state.nodes and not node.hold and node.name not in given_up
    ]
    removed = removed_nodes(digest).difference(given_up)
    retiring = [node for node in topology.retiring if node.name in removed]
    with routes_during_moves(topology, summary.old_addresses):
        credentials = accepted_credentials(running, state)
        answers = running_configs.fetch_at_either_address([*running, *retiring], summary.old_addresses, credentials)
    failed = (answer for answer in answers if answer.error and not answer.in_maintenance)
    dead = {answer.node.name: answer.error for answer in failed if answer.node.name in removed}
    answers = [answer for answer in answers if answer.node.name not in dead and answer.node not in retiring]
    compared = [answer for answer in answers if with_all_edits or answer.error or answer.node.name in summary.reapplied]
    prepared = cache(partial(prepare, stack, stored.decrypt()))  # Only a manual edit needs the rendered configs.
    edited = {}
    for answer in answers:
        name = answer.node.name
        if name in summary.reapplied and answer.text and answer.text != state.configurations[name]:
            if stack.is_stored and reported and (change := reported.cluster.nodes[name].config) and change.reboots:
                continue
            # Only its program knows the next config of a stored topology. The edit is reverted in any case.
            desired = state.configurations[name] if stack.is_stored else prepared().final(answer.node)
            edited[name] = compare_configs(name, NodeState(config=answer.text), NodeState(config=desired), topology)
    summary = _with_manual_edits(replace(summary, unreachable_removals=dead), prepared, state, compared)
    return QueriedNodes(summary, edited)


def query_takeovers(state: DeployedState, *, with_built_in: bool) -> list[str]:
    """Describe the takeovers. Only ``with_built_in`` contacts a cluster that has nothing but Talos's own manifests."""
    from talos_stacks.lifecycle.manifests.survey import describe_takeovers  # slow to import

    stored = state.manifests_resource
    if stored is None or not (with_built_in or stored.input("manifests")):
        return []
    manifests = Manifests.of({name: stored.input(name) for name in stored.inputs})
    return run_async(lambda: describe_takeovers(manifests.control_planes, state.credentials, manifests.names))


def _with_manual_edits(
    summary: Preview, prepared: Callable[[], PreparedStack], state: DeployedState, answers: Sequence[RunningConfig]
) -> Preview:
    edited = {}
    for answer in answers:
        if answer.error or state.rotating:  # the state gets the configs of a rotation only at its end
            continue
        applied, text = state.configurations[answer.node.name], _edited_text(answer, state)
        if text != applied:
            edited[answer.node.name] = _reverting_changes(prepared(), answer.node, applied, text)
    # An unfinished replacement has removed the old machine of such a node, so no response is expected.
    silent = [answer for answer in answers if answer.error and answer.node.name not in state.replaced_nodes]
    unreachable = (
        f"{answer.node.name}: {answer.error}"
        + (f"; {reconfigure_hint(answer.node.name, stack=summary.stack)}" if answer.in_maintenance else "")
        for answer in silent
        if not (answer.in_maintenance and answer.node.name in summary.rejoining)
    )
    return replace(summary, edited=merge_value_changes(edited), unreachable=tuple(unreachable))


def _edited_text(answer: RunningConfig, state: DeployedState) -> str:
    """Return the config that may have manual edits. What an unfinished update has staged is not one."""
    if answer.node.name in state.ahead.configs and state.nodes[answer.node.name].mode != "staged":
        return answer.text
    return answer.persistent or answer.text


def _reverting_changes(prepared: PreparedStack, node: Node, applied_text: str, text: str) -> list[ValueChange]:
    """Return the changes that revert the manual edits in ``text``. The Kubernetes upgrade reverts images."""
    running, desired = running_and_rendered(prepared, node, text)
    applied, _ = running_and_rendered(prepared, node, applied_text)
    edits = manual_edits(applied.documents, running.documents, desired.documents)
    predicted = [
        effect
        for effect in node_effects(prepared.plan.topology, node, running.documents, applied.documents)
        if not effect.changes_only(*IMAGES) and any(effect.overlaps(edit.document, edit.path) for edit in edits)
    ]
    return value_changes(running, applied, predicted, cause_finder(lambda: origins_table(prepared.origins(node)), None))
