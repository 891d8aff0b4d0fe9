"""A stack whose machines are asked: what its file says, and who may call them."""

import argparse
import asyncio
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

from talos_stacks.cli import running_configs as running
from talos_stacks.cli import state
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import one
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.cli.state import State
from talos_stacks.cli.terminal import tell
from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady, TalosError
from talos_stacks.clients.talos import address_map as ways
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from talos_stacks.topology import Node, Topology, TopologyError, load
from talos_stacks.topology import port_forwards as door

T = TypeVar("T")


@dataclass(frozen=True)
class Living:
    """``known`` is None where the credentials come from a talosconfig."""

    stack: StackFile
    topology: Topology
    credentials: Credentials = field(repr=False)
    known: State | None = field(repr=False)

    @classmethod
    def of(cls, stack: StackFile, topology: Topology, identity: State | Credentials) -> "Living":
        """Take the credentials out of a state, where they are not given alone."""
        if isinstance(identity, Credentials):
            return cls(stack, topology, identity, None)
        return cls(stack, topology, taken(topology.nodes, identity), identity)

    @property
    def patience(self) -> Patience:
        """How long is waited for a machine, with a line of progress on stderr."""
        return Patience(timeout=self.topology.rollout.timeout, report=tell)


def living(options: argparse.Namespace) -> Living:
    """Read the stack file, and credentials from --talosconfig or the stack's state; raises CliError."""
    stack = one(options)
    topology = topology_of(stack)
    identity = running.talosconfig(options.talosconfig) if options.talosconfig else state.read(stack)
    return Living.of(stack, topology, identity)


def taken(nodes: Sequence[Node], known: State) -> Credentials:
    """Return the identity that machines take: while their CA is rotated, the one that more of them do."""
    if not known.meanwhile:
        return known.credentials
    return max(known.meanwhile, key=lambda each: sum(not answer.error for answer in running.ask(nodes, each)))


def topology_of(stack: StackFile) -> Topology:
    """Return what a stack file says, and go to its machines as it says; raises CliError with every fault of it."""
    try:
        topology = load(stack.cluster)
    except TopologyError as error:
        raise CliError(stack.told(error.findings)) from None
    ways.use(door.ways(topology))
    return topology


def answered(ask: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Ask machines; raises CliError for what they, or where snapshots are kept, have against it."""
    try:
        return asyncio.run(ask())
    except CredentialsError as error:
        raise CliError(f"the credentials cannot be used: {error}") from None
    except (TalosError, NotReady, SnapshotError, Refused) as error:
        raise CliError(str(error)) from None
