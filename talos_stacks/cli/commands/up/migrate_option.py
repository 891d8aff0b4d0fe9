"""Pass ``up --migrate`` to the program."""

from collections.abc import Sequence

from talos_stacks.cli.deployed.cluster_context import load_topology
from talos_stacks.cli.deployed.program_topology import with_program_topology
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.core.errors import CliError
from talos_stacks.findings import did_you_mean
from talos_stacks.state.proxmox import MIGRATE
from talos_stacks.topology.platforms import PLATFORMS


def migrate_environment(stack: StackFile, names: Sequence[str]) -> dict[str, str]:
    """Return the variable that asks for these nodes' migrations. Raises CliError for each that is not a node."""
    if not names:
        return {}
    topology = load_topology(with_program_topology(stack))
    if not PLATFORMS[topology.platform.kind].migrates:
        raise CliError(f"--migrate: machines cannot migrate on {topology.platform.kind}; remove the option")
    known = [node.name for node in topology.nodes]
    problems = [
        f"--migrate: {stack.name} has no node {name}{did_you_mean(name, known)}" for name in names if name not in known
    ]
    if problems:
        raise CliError("\n".join(problems))
    return {MIGRATE: ",".join(names)}
