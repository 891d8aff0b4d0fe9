"""What a command needs to use the BMCs of a stack's nodes."""

import os
from collections.abc import Sequence
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.core.internal_variables import LAB_COPIES_VARIABLE
from talos_stacks.engine import backend
from talos_stacks.engine.stack_file import StackFile, read
from talos_stacks.engine.stack_state import export_if_possible, with_program_topology
from talos_stacks.findings import did_you_mean
lazy from talos_stacks.engine.cluster.context import load_topology
lazy from talos_stacks.platforms.bare_metal.servers import POWER_CYCLE
lazy from talos_stacks.topology.platforms.bare_metal.settings import bmc_of


def stack_with_bmcs(stack: StackFile) -> StackFile:
    """Return the file with the BMCs to contact. Inside a lab, that is its copy, which names no real BMC."""
    copies = os.environ.get(LAB_COPIES_VARIABLE)
    return read(stack.name, Path(copies)) if copies else stack


def read_secrets(stack: StackFile, names: Sequence[str]) -> dict[str, str]:
    """Return the decrypted credentials. Raises CliError with each missing one."""
    config = {} if any(map(stack.is_missing, names)) else {**stack.config, **backend.secret_config(stack)}
    if missing := [name for name in names if stack.is_missing(name) or (config and not config.get(name))]:
        command = f"talos-stacks pulumi config set --secret {{}} --stack {stack.name}"
        raise CliError("\n".join(f"the secret {name} is missing; run `{command.format(name)}`" for name in missing))
    return {name: str(config[name]) for name in names}


def power_cycle_environment(stack: StackFile, names: Sequence[str]) -> dict[str, str]:
    """Return the variable that confirms these nodes. Raises CliError for each name that is not a node with a BMC."""
    if not names:
        return {}
    known = [
        node.name for node in load_topology(with_program_topology(stack, export_if_possible)).nodes if bmc_of(node)
    ]
    problems = [
        f"--power-cycle: {stack.name} has no node {name} with a bmc{did_you_mean(name, known)}"
        for name in names
        if name not in known
    ]
    if problems:
        raise CliError("\n".join(problems))
    return {POWER_CYCLE: ",".join(names)}
