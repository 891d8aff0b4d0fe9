"""What the gates and steps of one update have in common."""

import contextlib
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.core import progress
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.inspection.recorded_machines import RecordedMachines
from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.lifecycle.node.task_inputs import outage_fields
from talos_stacks.lifecycle.rollout.health import GetCredentials
from talos_stacks.machineconfig.provenance.lookup import SourceLookup
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.report import ProgramReport, send
from talos_stacks.topology import KubeadmNode, Node, Topology

from ..runtime.progress_log import log_info
from .registry import NodeRegistry

ReadSecurityGroups = Callable[[], Awaitable[Sequence[Mapping[str, Any]]]]
"""Reads the workers' own security groups from the cloud, for the preflight of a kubeadm migration."""


def log_progress(line: str) -> None:
    """Send an operation's progress line to Pulumi, as a warning if it has that prefix."""
    progress.route(line, info=log_info, warn=pulumi.log.warn)


def warn_of_deviation(node: Node, deviation: str) -> None:
    """Warn that a node's change differs from the plan, and tell the command that has shown that plan."""
    send(ProgramReport(deviating=[node.name]))
    pulumi.log.warn(f"{node.name}: {deviation}")


async def resolve_credentials(output: pulumi.Output[Credentials]) -> Credentials:
    """Wait for the credentials. Call this only in an update, where secrets are known."""
    credentials = await output.future()
    assert credentials is not None  # noqa: S101 - it only narrows the type
    return credentials


@contextlib.contextmanager
def as_run_error(*kinds: type[Exception]) -> Iterator[None]:
    """Raise these errors as ``pulumi.RunError``, which Pulumi prints without a traceback."""
    try:
        yield
    except kinds as error:
        raise pulumi.RunError(str(error)) from None


@dataclass(frozen=True, repr=False)
class RolloutContext:
    """One update. ``control_planes`` includes those that are leaving. ``schematics`` has each node's schematic ID."""

    topology: Topology
    control_planes: Sequence[Node | KubeadmNode]
    credentials: GetCredentials
    wait_options: WaitOptions
    state: DeployedState = field(default_factory=DeployedState)
    registry: NodeRegistry = field(default_factory=NodeRegistry)
    schematics: Mapping[str, str] = field(default_factory=dict)
    causes: SourceLookup | None = None
    """Finds the patch or stack file key that sets a config field."""
    held: frozenset[str] = frozenset()
    """The nodes that nothing may change. ``topology`` lacks them, unless they are its only control planes."""
    growing: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    """The volumes that need a reboot to fill a larger disk, by node. Each has the bytes of that disk."""
    security_groups: ReadSecurityGroups | None = None
    recorded: RecordedMachines | None = None


class RolloutPart:
    """The base class of the gates and steps that the hooks of an update run."""

    def __init__(self, context: RolloutContext) -> None:
        self._context = context
        self._topology, self._control_planes = context.topology, context.control_planes
        self._credentials, self._wait_options = context.credentials, context.wait_options
        self._state, self._registry, self._schematics = context.state, context.registry, context.schematics

    def _outage(self, node: Node) -> Outage:
        return Outage(**outage_fields(self._topology, node, self._control_planes))
