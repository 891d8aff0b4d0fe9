"""Find out before a destroy whether it can see the reset of a control plane node, or an earlier run has.

Pulumi deletes the configs from the state before it resets a node, and a reset machine may be as silent as one that is
cut off. So the state of an unfinished destroy shows neither that nodes were configured, nor that one was reset. The
destroy of a bare-metal cluster records both in a stack tag.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from talos_stacks.clients.talos.pool import answers_anonymously
from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError, PulumiError
from talos_stacks.core.internal_variables import ANSWERING_NODES, CONTROL_PLANES_TO_RESET, RESET_CONTROL_PLANE
from talos_stacks.engine.destroy import checks
from talos_stacks.engine.engine import Engine
from talos_stacks.engine.stack import PulumiStack, combined_output
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.polling import label
from talos_stacks.lifecycle.health.untested import is_untested, reject_untested
from talos_stacks.lifecycle.node.direct_route import PortState, probe_routes
from talos_stacks.lifecycle.node.spec import NodeRef, read_machine
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Topology

TAG = "talos-stacks:destroy"
CONFIGURED = "configured"
"""The value while a control plane node has a config, and none was seen to be reset."""
_RESET = "reset:"
"""Precedes the name of a control plane node that was reset."""
_UNRECORDED = f"the stack tag {TAG} cannot be set, so if this destroy stops, the next one does not know its progress"


def read_record(stack: PulumiStack) -> str:
    """Return the tag's value, or "" if there is none."""
    result = stack.run("stack", "tag", "get", TAG)
    return "" if result.returncode else result.stdout.strip()


def reset_node_in(record: str) -> str:
    """Return the control plane node whose reset the value records, or ""."""
    return record.removeprefix(_RESET) if record.startswith(_RESET) else ""


def write_record(stack: PulumiStack, reset_node: str, environment: Mapping[str, str] | None = None) -> str:
    """Record that this control plane node was reset, or with "" that none was. Return a warning if that fails."""
    value = f"{_RESET}{reset_node}" if reset_node else CONFIGURED
    result = stack.run("stack", "tag", "set", TAG, value, environment=environment)
    return f"{_UNRECORDED}: {combined_output(result)}" if result.returncode else ""


async def write_from_provider(stack_name: str, reset_node: str) -> str:
    """Like `write_record`, for the stack of the Pulumi that runs this process. A tag needs no lock."""

    def write() -> str:
        engine = Engine.of_stack(stack_name)
        return write_record(engine.stack, reset_node, engine.environment)

    try:
        return await asyncio.to_thread(write)
    except PulumiError as error:
        return f"{_UNRECORDED}: {error}"


@dataclass(frozen=True)
class ExpectedResets:
    """What a destroy requires of its bare-metal nodes. It is empty for VMs, which are deleted anyway."""

    answering: Sequence[str] = ()
    """The nodes that have answered the check, and so must accept their reset."""
    candidates: Sequence[str] = ()
    """The control plane nodes among them whose reset would allow the secrets to be deleted."""
    reset_node: str = ""
    """A control plane node that an earlier run has reset."""
    needs_record: bool = False
    """Whether a later run would be misled by the record, or by its absence."""

    @property
    def environment(self) -> dict[str, str]:
        """The variables for the lifecycle provider."""
        variables = {ANSWERING_NODES: " ".join(self.answering)}
        if self.candidates or self.reset_node:
            variables[CONTROL_PLANES_TO_RESET] = " ".join(self.candidates)
            variables[RESET_CONTROL_PLANE] = self.reset_node
        return variables

    def record(self, stack: PulumiStack, warn: Callable[[str], None]) -> None:
        """Bring the record up to date. Call this before Pulumi deletes anything."""
        if self.needs_record and (warning := write_record(stack, self.reset_node)):
            warn(warning)


def require_resets(
    stack: PulumiStack,
    topology: Topology | None,
    resources: StateIndex,
    deployed: DeployedState,
    warn: Callable[[str], None],
) -> ExpectedResets:
    """Raise PulumiError if the destroy would delete the secrets of a bare-metal cluster that may still run.

    The same goes for a destroy that would reset a node with an untested Talos version.
    """
    warnings: list[str] = []
    answering = checks.require_reachable_nodes(stack, topology, resources, deployed, warnings.append)
    _reject_untested(resources, deployed, answering)
    expected = ExpectedResets(answering)
    # The secrets of an unfinished import are still in their file, and its machines may belong to another stack.
    if checks.is_bare_metal(topology, resources) and not deployed.is_import_unfinished:
        expected = _require_control_plane(stack, resources, deployed, answering)
    for warning in warnings:
        warn(warning)
    return expected


def _reject_untested(resources: StateIndex, deployed: DeployedState, answering: Sequence[str]) -> None:
    """A VM is queried only if the state has such a version for it. The removal of each node checks again."""
    recorded = [name for name, release in deployed.releases.items() if is_untested(release.version)]
    names = {*answering, *recorded}
    machines = [NodeRef(name, address) for name, address in deployed.locations.items() if name in names]
    for credentials in checks.stored_credentials(resources) if machines else ():
        try:
            asyncio.run(reject_untested(machines, credentials))
        except OperationError as error:
            raise PulumiError(str(error)) from None


def _require_control_plane(
    stack: PulumiStack, resources: StateIndex, deployed: DeployedState, answering: Sequence[str]
) -> ExpectedResets:
    members, dropped = _control_planes(resources)
    if not members and not dropped:
        return ExpectedResets(answering)
    record = read_record(stack)
    if configured := [node for node in members if node.name in deployed.configured]:
        # No reset has begun, so a record of one is about an earlier cluster. A machine without a config proves nothing.
        candidates = [node.name for node in configured if node.name in answering]
        if not candidates:
            raise _no_reset_error(stack, configured, dropped=())
        is_evident = not record and "bootstrap" in resources.cluster.outputs(tokens.BRING_UP)
        return ExpectedResets(answering, candidates, needs_record=record != CONFIGURED and not is_evident)
    if not record and not deployed.is_bootstrapped:
        return ExpectedResets(answering)  # No control plane node was ever configured.
    candidates = [node.name for node in members if node.name in answering]
    if reset_node := reset_node_in(record):
        return ExpectedResets(answering, candidates, reset_node)
    if candidates:
        return ExpectedResets(answering, candidates)
    if reset_node := asyncio.run(_find_in_maintenance(dropped)):
        return ExpectedResets(answering, reset_node=reset_node, needs_record=True)
    raise _no_reset_error(stack, members, dropped)


def _control_planes(resources: StateIndex) -> tuple[list[NodeRef], list[NodeRef]]:
    """Return the control plane nodes that have a Membership, and those that only other Memberships still name.

    Release 0.10.0 dropped silent and reset nodes alike, so a missing Membership is no record of a reset.
    """
    memberships = resources.cluster.existing(tokens.MEMBERSHIP)
    members = []
    dropped = {}
    for name, membership in memberships.items():
        if membership.input("machineType") == "controlplane":
            members.append(NodeRef(name, membership.input("address")))
        for entry in membership.input("controlPlanes") or ():
            if entry["node"] not in memberships and not entry.get("kubeadm"):
                dropped[entry["node"]] = read_machine(entry)
    return members, list(dropped.values())


async def _find_in_maintenance(nodes: Sequence[NodeRef]) -> str:
    """Return the name of a node whose machine accepts calls without credentials, or ""."""
    ports = await probe_routes(nodes, None, list)
    for node in nodes:
        if ports[node.name] is PortState.OPEN and await answers_anonymously(node.address):
            return node.name
    return ""


def _no_reset_error(stack: PulumiStack, silent: Sequence[NodeRef], dropped: Sequence[NodeRef]) -> PulumiError:
    sentences = [
        "nothing was destroyed, because no control plane node is known to be reset. The cluster may still run, and"
        " nobody could manage it without its secrets"
    ]
    if silent:
        names = join_names(map(label, silent), limit=5)
        sentences.append(f"There is no answer from {names}; check your network, VPN and firewall")
    if dropped:
        node = dropped[0]
        sentences.append(
            f"An earlier destroy has dropped {label(node)} from the state. If it still runs, reset it with `talosctl"
            " reset --graceful=false --reboot --system-labels-to-wipe STATE,EPHEMERAL"
            f" --endpoints {node.address} --nodes {node.address}` and the stack's talosconfig, and run this"
            " command again"
        )
    return PulumiError(". ".join([*sentences, checks.describe_way_out(stack)]))
