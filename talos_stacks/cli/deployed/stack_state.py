"""Read a stack's state only as far as a command needs it, and only once."""

from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING

from talos_stacks.cli.deployed.backend import pulumi_executable
from talos_stacks.cli.deployed.state import read
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.core.errors import CliError
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.state import StateIndex
from talos_stacks.state.own_program import has_stored_topology, stored_topology

if TYPE_CHECKING:
    from talos_stacks.state.deployed import DeployedState


class StackState:
    """The state of a stack at one moment. To decrypt it, Pulumi starts twice and derives or fetches its key twice."""

    def __init__(self, stack: StackFile, resources: StateIndex | None = None) -> None:
        """``resources`` saves the export of the encrypted state."""
        self._stack = stack
        self._resources = resources

    def resources(self) -> StateIndex:
        """Return the resources, with their secrets encrypted. Raises CliError."""
        if self._resources is None:
            target = PulumiStack(pulumi_executable(), self._stack.name, self._stack.folder)
            self._resources = StateIndex.of_deployment(target.deployment())
        return self._resources

    def deployed_stack(self) -> StackFile:
        """Return the stack with the topology that its program has stored, if any. Raises CliError.

        That says where the nodes are. What the next update wants may differ.
        """
        if not (self._stack.has_own_program and has_stored_topology(self.resources().cluster)):
            return self._stack
        cluster = stored_topology(self.decrypt().resources.cluster)
        return self._stack.with_stored_cluster(cluster or {})

    def decrypt(self) -> "DeployedState":
        """Return the cluster with its secrets, which are masked from now on. Raises CliError."""
        if isinstance(self._decrypted, CliError):
            raise self._decrypted
        return self._decrypted

    def decrypt_if_possible(self) -> "DeployedState | None":
        """Return None if the state has no cluster or is unreadable. What was readable is masked in any case."""
        with suppress(CliError):  # a new stack has no state, and Pulumi itself reports a wrong passphrase
            return self.decrypt()
        return None

    @cached_property
    def _decrypted(self) -> "DeployedState | CliError":
        try:
            return read(self._stack)
        except CliError as error:
            return error
