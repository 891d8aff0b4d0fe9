"""`talos-stacks etcd snapshot`: everything that etcd has, encrypted, in a file or a bucket."""

import argparse
from pathlib import Path

from talos_stacks.cli.cluster_context import Living, answered, living
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import Parsers, command, output_option, stack_option, talosconfig_option
from talos_stacks.cli.terminal import say, say_json
from talos_stacks.lifecycle.snapshots.create import take
from talos_stacks.lifecycle.snapshots.settings import not_recipients, place_of
from talos_stacks.lifecycle.snapshots.storage import Place
from talos_stacks.topology.settings import Backup

_ABOUT = """Takes a snapshot from a healthy member that votes and does not lead. It is checked against the hash at its
end, encrypted to the age recipients of the stack file while it streams, and kept where the stack file says, under the
name of the cluster and the time. Under that name there is a whole snapshot or none. A role os:etcd:backup is enough
for the machines."""
_EPILOG = """examples:
  talos-stacks etcd snapshot --stack prod
  talos-stacks etcd snapshot --stack prod --out before-the-move.db.age
  talos-stacks etcd snapshot --stack prod --talosconfig backup.yaml --output json"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "snapshot", run, summary="keep a snapshot, encrypted", about=_ABOUT, epilog=_EPILOG)
    stack_option(parser, "PULUMI_STACK, else lab")
    talosconfig_option(parser)
    parser.add_argument("--out", type=Path, metavar="FILE", help="this file, in place of where the stack file says")
    output_option(parser)


def run(options: argparse.Namespace) -> int:
    """Take it, or say why not."""
    found = living(options)
    backup = backup_of(found)
    place, name = place_of(backup, found.stack.folder), ""
    if options.out:
        place, name = Place(str(options.out.parent), Path()), options.out.name
    taken = answered(
        lambda: take(
            found.topology.name,
            found.topology.controlplanes,
            found.credentials,
            place,
            backup.recipients,
            patience=found.patience,
            name=name,
        )
    )
    if options.output == "json":
        say_json({"stack": found.stack.name, **vars(taken)})
    else:
        say(str(taken))
    return 0


def backup_of(found: Living) -> Backup:
    """What the stack file says of snapshots; raises CliError where it says nothing, or something wrong."""
    backup = found.topology.backup
    if backup is None:
        raise CliError(
            f"{found.stack.path.name} does not say where snapshots are kept and who can read them: `talos-stacks etcd"
            f" key --stack {found.stack.name}` makes a key and shows what to write"
        )
    if wrong := list(not_recipients(backup)):
        raise CliError(found.stack.told(wrong))
    return backup
