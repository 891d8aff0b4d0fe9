"""Load the topology and credentials for commands that contact a running cluster."""

import argparse
import asyncio
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

from talos_stacks.cli import running_configs, state
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import one
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.cli.state import State
from talos_stacks.cli.terminal import tell
from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady, TalosError, address_map
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from talos_stacks.topology import Node, Topology, TopologyError, load, port_forwards

T = TypeVar("T")


@dataclass(frozen=True)
class Living:
    """A stack file, its topology and the Talos credentials. ``known`` is None if they come from a talosconfig."""

    stack: StackFile
    topology: Topology
    credentials: Credentials = field(repr=False)
    known: State | None = field(repr=False)

    @classmethod
    def of(cls, stack: StackFile, topology: Topology, identity: State | Credentials) -> "Living":
        """Create a context from a Pulumi state, or from credentials alone."""
        if isinstance(identity, Credentials):
            return cls(stack, topology, identity, None)
        return cls(stack, topology, taken(topology.nodes, identity), identity)

    @property
    def patience(self) -> Patience:
        """The wait options for nodes, with progress on stderr."""
        return Patience(timeout=self.topology.rollout.timeout, report=tell)


def living(options: argparse.Namespace) -> Living:
    """Read the stack file, and the credentials from --talosconfig or the Pulumi state. Raises CliError."""
    stack = one(options)
    topology = topology_of(stack)
    identity = running_configs.talosconfig(options.talosconfig) if options.talosconfig else state.read(stack)
    return Living.of(stack, topology, identity)


def taken(nodes: Sequence[Node], stack_state: State) -> Credentials:
    """Return the Talos credentials. During a CA rotation, return those that most nodes accept."""
    if not stack_state.meanwhile:
        return stack_state.credentials
    return max(
        stack_state.meanwhile,
        key=lambda candidate: sum(not answer.error for answer in running_configs.ask(nodes, candidate)),
    )


def topology_of(stack: StackFile) -> Topology:
    """Load a stack's topology and activate its address mapping. Raises CliError with all validation errors."""
    try:
        topology = load(stack.cluster)
    except TopologyError as error:
        raise CliError(stack.told(error.findings)) from None
    address_map.use(port_forwards.ways(topology))
    return topology


def answered(operation: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run a coroutine, and convert errors from the nodes or the snapshot storage to CliError."""
    try:
        return asyncio.run(operation())
    except CredentialsError as error:
        raise CliError(f"the credentials cannot be used: {error}") from None
    except (TalosError, NotReady, SnapshotError, Refused) as error:
        raise CliError(str(error)) from None
