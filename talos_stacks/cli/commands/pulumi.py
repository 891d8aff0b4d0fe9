"""`talos-stacks pulumi`: run the Pulumi that talos-stacks uses."""

from collections.abc import Sequence

import click

from talos_stacks.cli.decorators import command
lazy from talos_stacks.cli.options import Options
lazy from talos_stacks.engine import command as wrapper
lazy from talos_stacks.project import find_project
lazy from talos_stacks.project.environment import restore_environment
lazy from talos_stacks.project.ignored_files import restore_ignored_files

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


@command("pulumi", help=_ABOUT, epilog=_EPILOG, with_project=False, context_settings={"allow_interspersed_args": False})
@click.argument("words", nargs=-1, metavar="[ARGUMENT]...", help="Pulumi's arguments; a leading option needs -- first")
def run(_: Options, words: Sequence[str]) -> int:
    """Replace this process with Pulumi, or return an exit code."""
    if project := find_project():
        restore_environment(project)
        restore_ignored_files(project)
    return wrapper.main(list(words))
