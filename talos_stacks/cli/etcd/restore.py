"""`talos-stacks etcd restore`: etcd from a snapshot, where its majority is lost for good."""

import argparse
import json
from collections.abc import Iterator, Sequence
from pathlib import Path

from talos_stacks.cli import audit
from talos_stacks.cli.cluster_context import Living, answered, living
from talos_stacks.cli.confirm import confirm, yes_option
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.etcd.decrypt import identity_in, identity_option
from talos_stacks.cli.options import Parsers, command, stack_option, talosconfig_option
from talos_stacks.cli.terminal import say, tell
from talos_stacks.clients.talos import quorum_loss as remains
from talos_stacks.clients.talos.polling import label
from talos_stacks.clients.talos.quorum_loss import Remains, Seen
from talos_stacks.lifecycle.snapshots import restore as restoring
from talos_stacks.lifecycle.snapshots.database import Database
from talos_stacks.lifecycle.snapshots.encryption import Sealed
from talos_stacks.lifecycle.snapshots.settings import IDENTITY, place_of
from talos_stacks.lifecycle.snapshots.storage import Place
from talos_stacks.topology import Node, Topology

_ABOUT = """Restores etcd from a snapshot onto the control planes of a stack whose etcd has lost its majority for good.
First the snapshot is decrypted and checked, and every control plane is asked: while one member knows a leader, or a
machine does not say, nothing is touched. A machine that is gone for good, and will never come back with its data, is
named with --lost.

Then every control plane that has etcd data is reset, all at once: its whole EPHEMERAL partition is erased, and it
reboots with its configuration. That partition is /var, so local volumes on the control planes (hostPath, local-path,
Longhorn's default directory) are erased too, and no etcd snapshot contains them. Copy them elsewhere first.

When all control planes wait, the snapshot goes to one, etcd starts there, and the others join by themselves. Everything
that was written since the snapshot is gone. After a kill, the same command goes on."""
_EPILOG = """examples:
  talos-stacks etcd restore backups/prod-20261201T120000Z.db.age --stack prod
  talos-stacks etcd restore s3://backups/prod/prod-20261201T120000Z.db.age --stack prod --lost cp-02 --lost cp-03
  talos-stacks etcd restore copied.db --skip-hash-check --stack prod      # /var/lib/etcd/member/snap/db of a machine"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(
        parsers, "restore", run, summary="restore a snapshot where the majority is lost", about=_ABOUT, epilog=_EPILOG
    )
    stack_option(parser, "PULUMI_STACK, else lab")
    talosconfig_option(parser)
    parser.add_argument("snapshot", metavar="SNAPSHOT", help="a file or an s3:// URL, of this command or of talosctl")
    parser.add_argument("--lost", metavar="NAME", action="append", default=[], help="gone for good; repeatable")
    identity_option(parser)
    parser.add_argument("--skip-hash-check", action="store_true", help="take a database that was copied")
    yes_option(parser)


def run(options: argparse.Namespace) -> int:
    """Check everything, then restore."""
    found = living(options)
    planes = _planes(found, options.lost)
    backup = found.topology.backup
    place = place_of(backup, Path()) if backup else Place("", Path())
    return answered(lambda: _restore(options, found, planes, place))


async def _restore(options: argparse.Namespace, found: Living, planes: list[Node], place: Place) -> int:
    credentials, patience = found.credentials, found.patience
    with place.reading(options.snapshot) as file:
        sealed = Sealed(file, _identity(options, found))
        database = sealed.check(skip_hash=options.skip_hash_check)
        note = _Note(found.topology, database, _first(found.topology, planes))
        if not await note.is_done(found):
            seen = await restoring.prove_lost(
                found.topology.controlplanes, options.lost, credentials, patience=patience
            )
            _confirm(options, found, seen, database)
            await restoring.empty(seen, credentials, patience=patience)
            note.write()
            tell(f"{label(note.node)}: starting etcd from the snapshot")
            await restoring.start(
                note.node, sealed.pieces, credentials, skip_hash=options.skip_hash_check, patience=patience
            )
    tell(f"{label(note.node)}: etcd runs from the snapshot; waiting for the others to join")
    await restoring.until_whole(planes, credentials, patience=patience)
    note.remove()
    _say_what_is_next(found, options.lost)
    return 0


def _planes(found: Living, lost: Sequence[str]) -> list[Node]:
    """The control planes that are left; raises CliError where none is, or a name is none."""
    planes = found.topology.controlplanes
    left = [node for node in planes if node.name not in lost]
    if not left:
        raise CliError("no control plane is left to restore to: add machines, and write bootstrap.recoverFrom instead")
    return left


def _first(topology: Topology, planes: Sequence[Node]) -> Node:
    """The one that etcd starts on: that of the stack file, unless it is lost."""
    return topology.bootstrap if topology.bootstrap in planes else planes[0]


def _identity(options: argparse.Namespace, found: Living) -> str:
    """What decrypts the snapshot; empty where there is nothing, which only one that is not encrypted can do with."""
    if options.identity:
        return identity_in(options.identity)
    return found.known.config.get(IDENTITY, "") if found.known else ""


def _confirm(options: argparse.Namespace, found: Living, seen: Sequence[Seen], database: Database) -> None:
    """Say what will happen and let a person say yes; raises CliError where nobody does."""
    names = [node.name for node in found.topology.controlplanes]
    if strangers := [each for each in seen if each.machine.name not in names]:
        raise CliError(
            f"{strangers[0].machine.name} is a member of etcd and not in {found.stack.path.name}: put it back, or turn"
            " it off for good and name it with --lost"
        )
    lines = [f"{options.snapshot}: {database.size} bytes, sha256 {database.sha256[:16]}", *map(str, seen)]
    lines.append("all of them lose what they have of etcd, and get what is in the snapshot")
    lines += _warnings(found, seen)
    confirm(options, "\n".join(lines), found.topology.name)


def _warnings(found: Living, seen: Sequence[Seen]) -> Iterator[str]:
    """Yield what else the restore erases, and what it cannot check."""
    if wiped := [state.machine.name for state in seen if state.remains is Remains.HAS_DATA]:
        yield (
            f"all of /var (the EPHEMERAL partition) is erased on {', '.join(wiped)}, including local volumes such as"
            " hostPath, local-path and Longhorn's default directory; the snapshot does not contain them"
        )
        if found.topology.allow_scheduling_on_control_planes:
            yield (
                "WARNING: these control planes run workloads, and all replicas of a volume on them are erased together;"
                " save them first with `talosctl -n ADDRESS cp /var/PATH DIRECTORY`"
            )
    yield (
        f"etcd cannot list its members without a leader, so a control plane that is neither in {found.stack.path.name}"
        " nor in cluster discovery cannot be found; it would keep its old data, so turn it off first"
    )


class _Note:
    """Remembers that this snapshot was about to start on this node, so that a living etcd can be what came of it."""

    def __init__(self, topology: Topology, database: Database, node: Node) -> None:
        self.node = node
        self._path = audit.file().with_name(f"restore-{topology.name}.json")
        self._content = {"sha256": database.sha256, "node": node.name, "address": str(node.address)}

    async def is_done(self, found: Living) -> bool:
        """Whether etcd lives on the node, after this very snapshot was about to start there."""
        try:
            if json.loads(self._path.read_text(encoding="utf-8")) != self._content:
                return False
        except (OSError, ValueError):
            return False
        async with found.patience.fleet(found.credentials) as fleet:
            seen = await remains.of(fleet, self.node)
        return seen.remains is Remains.LIVES

    def write(self) -> None:
        """Keep it; raises OSError."""
        self._path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        self._path.write_text(json.dumps(self._content), encoding="utf-8")

    def remove(self) -> None:
        """Forget it."""
        self._path.unlink(missing_ok=True)


def _say_what_is_next(found: Living, lost: Sequence[str]) -> None:
    say("etcd is restored, and every control plane that is left votes and answers")
    for name in lost:
        say(f"{name} must never come back with its old data: wipe it before it is turned on")
    say(
        "Kubernetes is back where the snapshot was: look at `kubectl get nodes` and `kubectl get pods -A`; where a node"
    )
    say("still knows what came after it, `talosctl -n NODE service kubelet restart`")
    say(f"then `make up STACK={found.stack.name}`, and a new `talos-stacks etcd snapshot`")
