"""Run the command of one hook. Every hook, in every process, starts here."""

import asyncio
import contextlib
import os
import re
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from talos_stacks.clients.proxy_rules import without_proxy
from talos_stacks.core.environment import Scoped
from talos_stacks.core.secrets.masking import mask
from talos_stacks.core.secrets.public import public_command
from talos_stacks.core.transient_file import transient_file
from talos_stacks.core.watchdog import watchdog
from talos_stacks.findings import NOTHING, Finding
from talos_stacks.lifecycle.hooks.spec import Commands, Kubeconfig
from talos_stacks.project import is_simulated

IN_LAB = "LAB_HOOKS"
"""A lab runs hooks only if this variable is ``run``, because a hook can reach real systems."""
FOLDER = Scoped(Path())
"""The project's folder. Pulumi starts the program and the provider there."""
_PRIVATE = ("PULUMI_", "TALOS_STACKS_", "TALOSCONFIG", "HOOK_")
"""The prefixes of the variables that a hook does not inherit. Pulumi's have the stack's secrets and its passphrase."""
_SCRIPT_HINT = "a script needs a first line such as #!/bin/sh, and LF line endings"
_KEPT_OUTPUT = 1024 * 1024  # bytes


@dataclass(frozen=True)
class Outcome:
    """What has become of a command."""

    failure: str = ""
    """How it has failed, or "" if it has not."""
    output: str = field(default="", repr=False)
    """The end of what it has printed. That may have secrets that nobody here knows, so no message may quote it."""


def is_disabled() -> bool:
    return is_simulated() and os.environ.get(IN_LAB) != "run"


def find_missing(commands: Commands) -> Iterator[Finding]:
    """Report each hook whose program does not exist on this computer, or is not executable."""
    for hook, (program, *_) in commands.items():
        if shutil.which(_program(program)) is None:
            hint = "install it on PATH, or name an executable file by its path from the project, such as hooks/silence"
            if os.sep in program:
                hint = "create it, and run `chmod +x` on it"
            problem = f"{_shown(program)} does not exist or is not executable"
            yield Finding.at(("rollout", "hooks", hook), NOTHING, problem, hint)


def expand(arguments: Sequence[str], variables: Mapping[str, str]) -> list[str]:
    """Replace each ``$(NAME)`` that names one of the variables."""
    return [re.sub(r"\$\((\w+)\)", lambda match: variables.get(match[1], match[0]), text) for text in arguments]


async def run(
    arguments: Sequence[str],
    event: Mapping[str, str],
    secrets: Mapping[str, str],
    kubeconfig: Kubeconfig,
    timeout: float,
) -> Outcome:
    """Run the command without a shell. ``event`` and ``secrets`` are its variables, but no argument gets a secret."""
    program, *rest = arguments
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(_PRIVATE)}
    # A file, because a pipe would stay open for as long as any process that the hook leaves behind.
    with transient_file(kubeconfig.text) as path, tempfile.TemporaryFile() as output:
        variables = {**inherited, **without_proxy([kubeconfig.server]), **event, "KUBECONFIG": path}
        try:
            process = await asyncio.create_subprocess_exec(
                _program(program),
                *expand(rest, variables),
                stdin=asyncio.subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                cwd=FOLDER.value,
                env={**variables, **secrets},
                start_new_session=True,
            )
        except OSError as error:
            hint = f"; {_SCRIPT_HINT}" if shutil.which(_program(program)) else ""
            return Outcome(f"cannot start {_shown(program)}: {error.strerror}{hint}")
        failure = await _wait(process, timeout)
        if output.seek(max(0, output.seek(0, os.SEEK_END) - _KEPT_OUTPUT)):
            output.readline()  # It is cut, and masking would miss half a secret.
        return Outcome(failure, mask(output.read().decode(errors="replace")))


async def _wait(process: asyncio.subprocess.Process, timeout: float) -> str:
    """A hook that outlived a killed run would have no timeout, and could undo what the next run's hook does."""
    try:
        with watchdog('kill -s KILL -- "-$0"', str(process.pid)) as killer:
            code = await asyncio.wait_for(process.wait(), timeout)
            killer.kill()  # What a finished hook has started in the background goes on.
    except TimeoutError:
        return f"it was killed after {timeout:.0f} s, which is rollout.hooks.timeout"
    finally:
        if process.returncode is None:  # The watchdog may have been killed, or have failed to start.
            with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS raises the latter for zombies.
                os.killpg(process.pid, signal.SIGKILL)
            await process.wait()
    if code < 0:
        return f"it was ended by signal {-code}"
    return f"it exited with code {code}" if code else ""


def _shown(program: str) -> str:
    return public_command([program])[0]


def _program(name: str) -> str:
    """``python`` is the project's, and a path starts at the project's folder."""
    if name == "python":  # A command can run from an installation that lacks the project's own packages.
        own = FOLDER.value.absolute() / ".venv/bin/python"
        return str(own) if own.exists() else sys.executable
    return str(FOLDER.value.absolute() / name) if os.sep in name else name
