"""`talos-stacks etcd snapshot`: save an encrypted etcd snapshot to a directory or a bucket."""

import argparse
from functools import partial
from pathlib import Path

from talos_stacks.cli.commands.reset import find_node
from talos_stacks.cli.deployed.cluster_context import load_context, run_async
from talos_stacks.cli.deployed.snapshots import snapshot_target
from talos_stacks.cli.options import (
    SINGLE_STACK,
    Parsers,
    add_command,
    add_output_option,
    add_stack_option,
    add_talosconfig_option,
)
from talos_stacks.cli.output.terminal import print_json, print_result
from talos_stacks.clients.talos.pool import has_talos
from talos_stacks.core.errors import CliError
from talos_stacks.lifecycle.snapshots.create import StoredSnapshot, copy_database, take_snapshot
from talos_stacks.lifecycle.snapshots.settings import check_recipients
from talos_stacks.lifecycle.snapshots.storage import (
    NoHealthyVoterError,
    SnapshotStorage,
    UnreachableError,
    snapshot_name,
)
from talos_stacks.lifecycle.updates.differences import Requirements

_ABOUT = """Save an encrypted snapshot of etcd in the place that `backup.to` names, or else in backups/STACK. It is
encrypted with age, to the stack's own key and to `backup.recipients`.

The snapshot comes from a healthy voting member, and the leader is tried last. If the stream fails, the next member
is tried. The snapshot is verified against its SHA-256 hash and encrypted while it streams, so it is never on disk in
plaintext.

It is named after the cluster and the time, and only appears once it is complete. With `backup.recipients`,
the Talos role os:etcd:backup is sufficient. A bucket's credentials come from the same
variables as for `pulumi login s3://...`, such as AWS_ACCESS_KEY_ID, or from the machine's role."""
_EPILOG = """examples:
  talos-stacks etcd snapshot --stack prod
  talos-stacks etcd snapshot --stack prod --out before-the-move.db.age
  talos-stacks etcd snapshot --stack prod --talosconfig backup.yaml --output json"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(parsers, "snapshot", run, summary="save an encrypted snapshot", about=_ABOUT, epilog=_EPILOG)
    add_stack_option(parser, SINGLE_STACK)
    add_talosconfig_option(parser)
    parser.add_argument("--out", type=Path, metavar="FILE", help="write to this file instead of `backup.to`")
    parser.add_argument("--force", action="store_true", help="overwrite the file in --out if it exists")
    parser.add_argument(
        "--copy-from", metavar="NODE", help="read this member's database file, which needs os:admin but no quorum"
    )
    add_output_option(parser)


def run(options: argparse.Namespace) -> int:
    """Take the snapshot and print where it was saved."""
    if options.out and options.out.exists() and not options.force:
        raise CliError(f"{options.out} already exists; choose another file, or overwrite it with --force")
    targets = [options.copy_from] if options.copy_from else []
    context = load_context(options, Requirements(targets=targets, release=False))
    if errors := list(check_recipients(context.topology)):
        raise CliError(context.stack.format_findings(errors))
    target = snapshot_target(context)
    storage, name = target.storage, snapshot_name(context.name)
    if options.out:
        storage, name = SnapshotStorage(str(options.out.parent), Path()), options.out.name
    if options.copy_from:
        take = partial(copy_database, find_node(context.topology, options.copy_from))
    else:
        members = [member for member in context.members if has_talos(member)]
        take = partial(take_snapshot, context.name, members)

    async def store() -> StoredSnapshot:
        try:
            return await take(
                context.credentials, storage, target.recipients, wait_options=context.wait_options, name=name
            )
        except UnreachableError:
            raise
        except NoHealthyVoterError as error:
            raise CliError(f"{error}\nto save the database file of one member instead, add --copy-from NODE") from None

    snapshot = run_async(store)
    if options.output == "json":
        print_json({"stack": context.stack.name, **vars(snapshot)})
    else:
        print_result(str(snapshot))
    return 0
