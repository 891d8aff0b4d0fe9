"""`talos-stacks pulumi`: run the Pulumi that talos-stacks uses."""

import argparse

from talos_stacks.cli.options import Parsers, add_command
from talos_stacks.engine import command
from talos_stacks.project import find_project
from talos_stacks.project.environment import restore_environment
from talos_stacks.project.manual import restore_manual

_ABOUT = """Run Pulumi with your own backend and credentials, even if it is not on PATH. Use this for what
talos-stacks has no command for, such as logging in to a backend or setting a secret. For Pulumi's own help, run
`talos-stacks pulumi help`.

All arguments go to Pulumi, which also selects the stack."""
_EPILOG = """examples:
  talos-stacks pulumi login --local
  talos-stacks pulumi config set --secret proxmoxApiToken --stack prod
  talos-stacks pulumi stack output endpoint --stack prod

exit codes:
  0  success
  1  error; if Pulumi ran, its own exit code"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(parsers, "pulumi", run, about=_ABOUT, epilog=_EPILOG, with_project=False)
    parser.add_argument(
        "words",
        nargs=argparse.REMAINDER,
        metavar="ARGUMENT",
        help="Pulumi's arguments; a leading option needs -- first",
    )


def run(options: argparse.Namespace) -> int:
    """Replace this process with Pulumi, or return an exit code."""
    restore_environment(find_project())
    restore_manual(find_project())
    return command.main(options.words[1:] if options.words[:1] == ["--"] else options.words)
