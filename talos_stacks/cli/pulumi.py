"""Running the engine for a person: what it prints is shown as it is."""

import os
import subprocess
from collections.abc import Mapping

from talos_stacks.cli.backend import engine
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.cli.terminal import tell
from talos_stacks.pulumi_cli import migrations
from talos_stacks.pulumi_cli import port_forwards as door
from talos_stacks.pulumi_cli.command import ASKING_MACHINES
from talos_stacks.pulumi_cli.recover import RecoverError, Stack
from talos_stacks.pulumi_cli.shims import with_language_host

_NOTHING: Mapping[str, str] = {}


def run(stack: StackFile, *arguments: str, environment: Mapping[str, str] = _NOTHING) -> None:
    """Run a pulumi command on a stack, with these variables too; raises CliError where it fails."""
    pulumi, words = engine(), [*arguments, "--stack", stack.name]
    variables = with_language_host(os.environ | dict(environment))
    code = door.around(pulumi, words, stack.folder, variables) if arguments[0] in ASKING_MACHINES else None
    if code is None:
        code = subprocess.run([str(pulumi), *words], cwd=stack.folder, env=variables, check=False).returncode
    if code:
        raise CliError(f"`pulumi {arguments[0]}` ended with {code}; after that is mended, run this again")


def migrate_state(stack: StackFile) -> None:
    """Run any state migration that is due, as Pulumi rejects one in a run with --replace. Raises CliError."""
    target = Stack(engine(), stack.name, stack.folder)
    if migrations.pending_changes(target):
        tell("==> running the state migrations first; no machine is touched")
        try:
            migrations.migrate(target)
        except RecoverError as error:
            raise CliError(
                f"the state of {stack.name} could not be migrated, and no machine changed\n{error}"
            ) from None
