"""The Pulumi process that runs this program or provider, and access to its stack."""

import os
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

import psutil

from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.flags import STACK_FLAGS, variable_of
from talos_stacks.engine.invocation import invocations
from talos_stacks.engine.stack import PulumiStack, run_pulumi

_CANNOT_INSPECT = "cannot inspect the process of Pulumi; run it as the program's user"


@dataclass(frozen=True)
class Engine:
    """A running Pulumi command."""

    stack: PulumiStack
    environment: Mapping[str, str] = field(repr=False)
    """The variables with which another Pulumi command reaches the same stack, without this command's options."""
    processes: tuple[int, ...]
    """The IDs of Pulumi and of the plugin that this process belongs to. Once either has exited, no step runs."""

    @classmethod
    def of_stack(cls, name: str) -> Self:
        """Find the command that works on the stack with this short name. Raises PulumiError."""
        try:
            command = invocations(name)[0]
            pulumi = psutil.Process(command.pid)
            executable, variables = Path(pulumi.exe()), {**os.environ, **pulumi.environ()}
        except IndexError, psutil.Error:
            raise PulumiError(_CANNOT_INSPECT) from None
        environment = {key: value for key, value in variables.items() if not key.startswith(variable_of(""))}
        config_file = variable_of("--config-file")
        if file := [variables.get(config_file), *command.values("--config-file")][-1]:
            environment[config_file] = file
        # Only the full name has the organization.
        full_name = [variables.get(variable_of("--stack")), *command.values(*STACK_FLAGS)][-1]
        full_name = full_name or variables.get("PULUMI_STACK")
        if not full_name:
            selected = run_pulumi(executable, "stack", "--show-name", folder=command.folder, environment=environment)
            full_name = selected.stdout.strip()
        stack = PulumiStack(executable, full_name, command.folder)
        if stack.short_name != name:
            raise PulumiError(f"{name} is not the selected stack; run the command again with --stack {name}")
        return cls(stack, environment, engine_processes(name))


def engine_processes(stack: str) -> tuple[int, ...]:
    """Return ``Engine.processes`` for the stack with this short name. Raises PulumiError."""
    try:
        pulumi, own = invocations(stack)[0].pid, psutil.Process()
        return pulumi, *(process.pid for process in (own, *own.parents()) if process.ppid() == pulumi)
    except IndexError, psutil.Error:
        raise PulumiError(_CANNOT_INSPECT) from None


def start_keeper(command: Sequence[str], environment: Mapping[str, str]) -> subprocess.Popen[bytes]:
    """Start a process of this package that survives when Pulumi kills its plugins. Only its stderr is no pipe."""
    # A clone has no installed package.
    paths = filter(None, (str(Path(__file__).parents[2]), environment.get("PYTHONPATH")))
    return subprocess.Popen(
        command,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env={**environment, "PYTHONPATH": os.pathsep.join(paths)},
        start_new_session=True,
    )
