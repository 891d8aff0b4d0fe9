"""`talos-stacks etcd snapshot`: save an encrypted etcd snapshot to a directory or a bucket."""

import argparse
from pathlib import Path

from talos_stacks.cli.cluster_context import Living, answered, living
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import SINGLE_STACK, Parsers, command, output_option, stack_option, talosconfig_option
from talos_stacks.cli.terminal import say, say_json
from talos_stacks.lifecycle.snapshots.create import take
from talos_stacks.lifecycle.snapshots.settings import not_recipients, place_of
from talos_stacks.lifecycle.snapshots.storage import Place
from talos_stacks.topology.settings import Backup

_ABOUT = """Take a snapshot from a healthy voting member, trying the leader last. If the stream fails, the next
member is tried. The snapshot is verified against its SHA-256 hash and encrypted to `backup.recipients`
while it streams, so it is never on disk in plaintext. Any age tool can decrypt it.

It is saved in `backup.to`, named after the cluster and the time, and only appears there once it is
complete. The Talos role os:etcd:backup is sufficient. A bucket's credentials come from the same
variables as for `pulumi login s3://...`, such as AWS_ACCESS_KEY_ID, or from the machine's role."""
_EPILOG = """examples:
  talos-stacks etcd snapshot --stack prod
  talos-stacks etcd snapshot --stack prod --out before-the-move.db.age
  talos-stacks etcd snapshot --stack prod --talosconfig backup.yaml --output json"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = command(parsers, "snapshot", run, summary="save an encrypted snapshot", about=_ABOUT, epilog=_EPILOG)
    stack_option(parser, SINGLE_STACK)
    talosconfig_option(parser)
    parser.add_argument("--out", type=Path, metavar="FILE", help="write to this file instead of `backup.to`")
    output_option(parser)


def run(options: argparse.Namespace) -> int:
    """Take the snapshot and print where it was saved."""
    context = living(options)
    backup = _backup_settings(context)
    storage, name = place_of(backup, context.stack.folder), ""
    if options.out:
        storage, name = Place(str(options.out.parent), Path()), options.out.name
    snapshot = answered(
        lambda: take(
            context.topology.name,
            context.topology.controlplanes,
            context.credentials,
            storage,
            backup.recipients,
            patience=context.patience,
            name=name,
        )
    )
    if options.output == "json":
        say_json({"stack": context.stack.name, **vars(snapshot)})
    else:
        say(str(snapshot))
    return 0


def _backup_settings(context: Living) -> Backup:
    """Return the stack file's `backup` settings. Raises CliError if they are missing or invalid."""
    backup = context.topology.backup
    if backup is None:
        raise CliError(
            f"{context.stack.path.name} has no `backup` settings; `talos-stacks etcd key --stack {context.stack.name}`"
            " creates a key and shows what to add"
        )
    if errors := list(not_recipients(backup)):
        raise CliError(context.stack.told(errors))
    return backup
