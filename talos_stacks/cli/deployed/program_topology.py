"""Give the commands that operate a cluster the topology that the user's own program has stored in the state."""

from collections.abc import Callable
from dataclasses import replace

from talos_stacks.cli.deployed import backend
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.engine.passphrase import ask_for_passphrase
from talos_stacks.state import StateIndex
from talos_stacks.state.own_program import stored_topology


def with_program_topology(
    stack: StackFile, export: Callable[[StackFile], backend.Resources] = backend.decrypted_resources
) -> StackFile:
    """Return the stack with the topology in its state, if that has one. Raises CliError.

    The standard program stores none, so its state is not read.
    """
    if not stack.has_own_program:
        return stack
    resources = export(stack)
    stack = replace(stack, exported=resources)
    cluster = stored_topology(StateIndex(resources).cluster)
    return stack if cluster is None else stack.with_stored_cluster(cluster)


def export_if_possible(stack: StackFile) -> backend.Resources:
    """Return the decrypted state, or nothing, for a command that also works without one."""
    ask_for_passphrase(stack.name, stack.folder)
    return backend.decrypted_resources_if_available(stack)
