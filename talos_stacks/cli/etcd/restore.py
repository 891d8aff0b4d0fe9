"""`talos-stacks etcd restore`: restore etcd from a snapshot after permanent quorum loss."""

import argparse
import json
from collections.abc import Iterator, Sequence
from pathlib import Path

from talos_stacks.cli import audit
from talos_stacks.cli.cluster_context import Living, answered, living
from talos_stacks.cli.confirm import confirm, yes_option
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.etcd.decrypt import identity_in, identity_option
from talos_stacks.cli.options import SINGLE_STACK, Parsers, command, stack_option, talosconfig_option
from talos_stacks.cli.terminal import say, tell
from talos_stacks.clients.talos import quorum_loss
from talos_stacks.clients.talos.polling import label
from talos_stacks.clients.talos.quorum_loss import Remains, Seen
from talos_stacks.lifecycle.snapshots import restore
from talos_stacks.lifecycle.snapshots.database import Database
from talos_stacks.lifecycle.snapshots.encryption import Sealed
from talos_stacks.lifecycle.snapshots.settings import IDENTITY, place_of
from talos_stacks.lifecycle.snapshots.storage import Place
from talos_stacks.topology import Node, Topology

_ABOUT = """Restore etcd from a snapshot, for a cluster that has permanently lost quorum. The snapshot is decrypted
and verified, and every control plane is queried. Aborts without changes if any member still has a
leader or any control plane is unreachable. Use --lost for a node that will never return with its data.

All control planes that have etcd data are then reset at once: each erases its whole EPHEMERAL partition
and reboots with its machine config. That partition is /var, so local volumes on the control planes
(hostPath, local-path, Longhorn's default directory) are erased too, and no etcd snapshot contains
them. Copy them elsewhere first.

etcd then starts from the snapshot on one control plane, and the others join it. Everything written
since the snapshot is lost. After an interruption, run the same command again to resume."""
_EPILOG = """examples:
  talos-stacks etcd restore backups/prod-20261201T120000Z.db.age --stack prod
  talos-stacks etcd restore s3://backups/prod/prod-20261201T120000Z.db.age --stack prod --lost cp-02 --lost cp-03
  talos-stacks etcd restore copied.db --skip-hash-check --stack prod      # a copy of /var/lib/etcd/member/snap/db"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = command(
        parsers, "restore", run, summary="restore a snapshot after permanent quorum loss", about=_ABOUT, epilog=_EPILOG
    )
    stack_option(parser, SINGLE_STACK)
    talosconfig_option(parser)
    parser.add_argument(
        "snapshot", metavar="SNAPSHOT", help="a file or an s3:// URL, from `etcd snapshot` or from talosctl"
    )
    parser.add_argument(
        "--lost",
        metavar="NAME",
        action="append",
        default=[],
        help="a control plane that is permanently lost; repeatable",
    )
    identity_option(parser)
    parser.add_argument(
        "--skip-hash-check", action="store_true", help="accept a database file copied from a node, which has no hash"
    )
    yes_option(parser)


def run(options: argparse.Namespace) -> int:
    """Verify the snapshot and the quorum loss, then restore."""
    context = living(options)
    control_planes = _remaining_control_planes(context, options.lost)
    backup = context.topology.backup
    storage = place_of(backup, Path()) if backup else Place("", Path())
    return answered(lambda: _restore(options, context, control_planes, storage))


async def _restore(options: argparse.Namespace, context: Living, control_planes: list[Node], storage: Place) -> int:
    credentials, patience = context.credentials, context.patience
    with storage.reading(options.snapshot) as file:
        snapshot = Sealed(file, _age_identity(options, context))
        database = snapshot.check(skip_hash=options.skip_hash_check)
        checkpoint = _Checkpoint(context.topology, database, _bootstrap_node(context.topology, control_planes))
        if not await checkpoint.is_done(context):
            observations = await restore.prove_lost(
                context.topology.controlplanes, options.lost, credentials, patience=patience
            )
            _confirm(options, context, observations, database)
            await restore.empty(observations, credentials, patience=patience)
            checkpoint.write()
            tell(f"{label(checkpoint.node)}: starting etcd from the snapshot")
            await restore.start(
                checkpoint.node, snapshot.pieces, credentials, skip_hash=options.skip_hash_check, patience=patience
            )
    tell(f"{label(checkpoint.node)}: etcd is running from the snapshot; waiting for the other members to join")
    await restore.until_whole(control_planes, credentials, patience=patience)
    checkpoint.remove()
    _print_next_steps(context, options.lost)
    return 0


def _remaining_control_planes(context: Living, lost: Sequence[str]) -> list[Node]:
    """Return the control planes that are not lost. Raises CliError if there are none."""
    control_planes = context.topology.controlplanes
    remaining = [node for node in control_planes if node.name not in lost]
    if not remaining:
        raise CliError("no control plane is left to restore to; add new nodes and set bootstrap.recoverFrom instead")
    return remaining


def _bootstrap_node(topology: Topology, control_planes: Sequence[Node]) -> Node:
    """Return the node that etcd starts on: the stack file's bootstrap node, unless it is lost."""
    return topology.bootstrap if topology.bootstrap in control_planes else control_planes[0]


def _age_identity(options: argparse.Namespace, context: Living) -> str:
    """Return the age identity, or "" if there is none. Only an unencrypted snapshot can be read without one."""
    if options.identity:
        return identity_in(options.identity)
    return context.known.config.get(IDENTITY, "") if context.known else ""


def _confirm(options: argparse.Namespace, context: Living, observations: Sequence[Seen], database: Database) -> None:
    """Describe the restore and ask for confirmation. Raises CliError without it."""
    names = [node.name for node in context.topology.controlplanes]
    if unknown := [observation for observation in observations if observation.machine.name not in names]:
        raise CliError(
            f"{unknown[0].machine.name} is an etcd member but is not in {context.stack.path.name}; add it back, or"
            " power it off permanently and name it with --lost"
        )
    lines = [f"{options.snapshot}: {database.size} bytes, sha256 {database.sha256[:16]}", *map(str, observations)]
    lines.append("all of these nodes will lose their etcd data, which is replaced with the snapshot")
    lines += _warnings(context, observations)
    confirm(options, "\n".join(lines), context.topology.name)


def _warnings(context: Living, observations: Sequence[Seen]) -> Iterator[str]:
    """Yield what else the restore erases, and what it cannot check."""
    if wiped := [observation.machine.name for observation in observations if observation.remains is Remains.HAS_DATA]:
        yield (
            f"all of /var (the EPHEMERAL partition) is erased on {', '.join(wiped)}, including local volumes such as"
            " hostPath, local-path and Longhorn's default directory; the snapshot does not contain them"
        )
        if context.topology.allow_scheduling_on_control_planes:
            yield (
                "WARNING: these control planes run workloads, and all replicas of a volume on them are erased together;"
                " save them first with `talosctl -n ADDRESS cp /var/PATH DIRECTORY`"
            )
    yield (
        f"etcd cannot list its members without a leader, so a control plane that is neither in"
        f" {context.stack.path.name}"
        " nor in cluster discovery cannot be found; it would keep its old data, so power it off first"
    )


class _Checkpoint:
    """Records that this snapshot is about to start on this node, so that a rerun recognizes the restored etcd."""

    def __init__(self, topology: Topology, database: Database, node: Node) -> None:
        self.node = node
        self._path = audit.file().with_name(f"restore-{topology.name}.json")
        self._content = {"sha256": database.sha256, "node": node.name, "address": str(node.address)}

    async def is_done(self, context: Living) -> bool:
        """Return whether etcd has a leader on the node, and this same snapshot was about to start there."""
        try:
            if json.loads(self._path.read_text(encoding="utf-8")) != self._content:
                return False
        except (OSError, ValueError):
            return False
        async with context.patience.fleet(context.credentials) as fleet:
            observation = await quorum_loss.of(fleet, self.node)
        return observation.remains is Remains.LIVES

    def write(self) -> None:
        """Save the checkpoint. Raises OSError."""
        self._path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        self._path.write_text(json.dumps(self._content), encoding="utf-8")

    def remove(self) -> None:
        """Delete the checkpoint."""
        self._path.unlink(missing_ok=True)


def _print_next_steps(context: Living, lost: Sequence[str]) -> None:
    say("etcd is restored, and all remaining control planes are healthy voting members")
    for name in lost:
        say(f"{name} must never come back with its old data; wipe it before powering it on")
    say("Kubernetes is back at the time of the snapshot; check `kubectl get nodes` and `kubectl get pods -A`")
    say("if a node still has newer state, run `talosctl -n NODE service kubelet restart`")
    say(f"then run `make up STACK={context.stack.name}`, and take a new snapshot with `talos-stacks etcd snapshot`")
