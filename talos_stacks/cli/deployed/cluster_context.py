"""Load the topology and credentials for commands that contact a running cluster."""

import argparse
import asyncio
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

from talos_stacks.cli.deployed import running_configs, state
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import selected_stack
from talos_stacks.cli.output.terminal import print_progress
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady, TalosError
from talos_stacks.deployed.state import DeployedState
from talos_stacks.health.polling import WaitOptions
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.routes import use_routes
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node.task_inputs import possible_members
from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from talos_stacks.topology import Node, Topology, TopologyError, load

T = TypeVar("T")


@dataclass(frozen=True)
class ClusterContext:
    """A stack file, its topology and the Talos credentials. ``state`` is None if they come from a talosconfig."""

    stack: StackFile
    topology: Topology
    credentials: Credentials = field(repr=False)
    state: DeployedState | None = field(repr=False)

    @classmethod
    def of(cls, stack: StackFile, topology: Topology, identity: DeployedState | Credentials) -> "ClusterContext":
        """Create a context from a Pulumi state, or from credentials alone."""
        if isinstance(identity, Credentials):
            return cls(stack, topology, identity, None)
        return cls(stack, topology, accepted_credentials(topology.nodes, identity), identity)

    @property
    def members(self) -> tuple[NodeRef, ...]:
        """The nodes that may be etcd members, including kubeadm and retiring control planes."""
        return tuple(map(NodeRef.of, possible_members(self.topology, self.state.nodes if self.state else None)))

    @property
    def wait_options(self) -> WaitOptions:
        """The wait options for nodes, with progress on stderr."""
        return WaitOptions(timeout=self.topology.rollout.timeout, report=print_progress)


def load_context(options: argparse.Namespace) -> ClusterContext:
    """Read the stack file, and the credentials from --talosconfig or the Pulumi state. Raises CliError."""
    stack = selected_stack(options)
    topology = load_topology(stack)
    identity = running_configs.read_talosconfig(options.talosconfig) if options.talosconfig else state.read(stack)
    return ClusterContext.of(stack, topology, identity)


def accepted_credentials(nodes: Sequence[Node], stack_state: DeployedState) -> Credentials:
    """Return the Talos credentials. During a CA rotation, return those that most nodes accept."""
    if not stack_state.candidate_credentials:
        return stack_state.credentials
    return max(
        stack_state.candidate_credentials,
        key=lambda candidate: sum(not answer.error for answer in running_configs.fetch_configs(nodes, candidate)),
    )


def load_topology(stack: StackFile) -> Topology:
    """Load a stack's topology and activate its address mapping. Raises CliError with all validation errors."""
    try:
        topology = load(stack.cluster)
    except TopologyError as error:
        raise CliError(stack.format_findings(error.findings)) from None
    use_routes(topology)
    return topology


def run_async(operation: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run a coroutine, and convert errors from the nodes or the snapshot storage to CliError."""
    try:
        return asyncio.run(operation())
    except CredentialsError as error:
        raise CliError(f"the credentials cannot be used: {error}") from None
    except (TalosError, NotReady, SnapshotError, OperationError) as error:
        raise CliError(str(error)) from None
