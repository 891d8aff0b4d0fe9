"""Pass on the user's confirmation that a running server may lose power."""

from collections.abc import Sequence

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.findings import did_you_mean


def power_cycle_environment(stack: StackFile, names: Sequence[str]) -> dict[str, str]:
    """Return the variable that confirms these nodes. Raises CliError for each name that is not a node with a BMC."""
    if not names:
        return {}
    from talos_stacks.cli.deployed.cluster_context import load_topology  # these are slow to import, and rarely needed
    from talos_stacks.lifecycle.servers.spec import POWER_CYCLE
    from talos_stacks.topology.platforms.bare_metal.node import bmc_of

    known = [node.name for node in load_topology(stack).nodes if bmc_of(node)]
    problems = [
        f"--power-cycle: {stack.name} has no node {name} with a bmc{did_you_mean(name, known)}"
        for name in names
        if name not in known
    ]
    if problems:
        raise CliError("\n".join(problems))
    return {POWER_CYCLE: ",".join(names)}
