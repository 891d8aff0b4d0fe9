"""`talos-stacks etcd restore`: restore etcd from a snapshot."""

import argparse
import hashlib
import json
import os
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from talos_stacks.cli.commands.etcd.decrypt import add_identity_option, read_identity
from talos_stacks.cli.commands.etcd.restore_backup import RestoreBackup
from talos_stacks.cli.commands.etcd.restore_origin import OPTION, check_origin
from talos_stacks.cli.configs.rendered_configs import prepare
from talos_stacks.cli.deployed import audit
from talos_stacks.cli.deployed.cluster_context import ClusterContext, load_context, run_async
from talos_stacks.cli.deployed.outages import CommandLock, warn_about_erased_disks
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_stack_option, add_talosconfig_option
from talos_stacks.cli.output.confirm import add_yes_option, confirm
from talos_stacks.cli.output.terminal import print_progress, print_result, warn
from talos_stacks.deployed.comparison import Aspect, Requirements
from talos_stacks.findings import join_names
from talos_stacks.health import quorum_loss
from talos_stacks.health.polling import all_of, label
from talos_stacks.health.quorum_loss import EtcdDataObservation, EtcdDataState
from talos_stacks.lifecycle.node.losses import read_kept_mounts
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.snapshots import restore
from talos_stacks.lifecycle.snapshots.database import SnapshotVerifier
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from talos_stacks.lifecycle.snapshots.errors import OtherEtcdError
from talos_stacks.lifecycle.snapshots.restored_nodes import reconcile_nodes
from talos_stacks.lifecycle.snapshots.revision import with_new_revision
from talos_stacks.lifecycle.snapshots.settings import IDENTITY, storage_for
from talos_stacks.lifecycle.snapshots.storage import SnapshotStorage
from talos_stacks.topology import Node, Topology

_ABOUT = """Erase /var on the control plane nodes, including their local volumes, and replace all etcd data with a
snapshot. Everything written to Kubernetes since the snapshot is lost.

Use this after a permanent quorum loss, after a CORRUPT alarm, or with --discard-current to go back in time. The
snapshot is decrypted and verified, and every control plane is queried. The command stops without changes if one is
unreachable, or if the snapshot is another cluster's. Use --lost for a node that will never return with its data. The
current data is saved first, if the stack has a key for snapshots.

All control planes that have etcd data are then reset at once: each erases its whole EPHEMERAL partition
and reboots with its machine config. That partition is /var, so local volumes on the control planes
(hostPath, local-path, Longhorn's default directory) are erased too, and no etcd snapshot contains
them. Copy them elsewhere first. The user volumes on data disks are kept.

etcd then starts from the snapshot on one control plane, and the others join it. Everything written
since the snapshot is lost. The kubelet of a worker that joined since then is restarted, so that it
registers its Node. After an interruption, run the same command again to resume."""
_EPILOG = """examples:
  talos-stacks etcd restore backups/prod-20261201T120000Z.db.age --stack prod
  talos-stacks etcd restore s3://backups/prod/prod-20261201T120000Z.db.age --stack prod --lost cp-02 --lost cp-03
  talos-stacks etcd restore yesterday.db.age --discard-current --stack prod
  talos-stacks etcd restore copied.db --skip-hash-check --stack prod      # a copy of /var/lib/etcd/member/snap/db"""
_RESUMABLE_SECONDS = 24 * 3600
"""After this time, the same command is a new restore, and no longer resumes an interrupted one."""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(
        parsers, "restore", run, summary="replace all data with a snapshot", about=_ABOUT, epilog=_EPILOG, resumes=True
    )
    add_stack_option(parser, SINGLE_STACK)
    add_talosconfig_option(parser)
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
    parser.add_argument(
        "--discard-current", action="store_true", help="restore although etcd works, to go back in time"
    )
    parser.add_argument(
        OPTION, action="store_true", help="accept a snapshot whose CAs or etcd members are not this cluster's"
    )
    add_identity_option(parser)
    parser.add_argument(
        "--skip-hash-check", action="store_true", help="accept a database file copied from a node, which has no hash"
    )
    add_yes_option(parser)


def run(options: argparse.Namespace) -> int:
    """Verify the snapshot and the quorum loss, then restore."""
    context = load_context(options, Requirements(control_planes=Aspect.ALL, cluster_name=True, besides=options.lost))
    control_planes = _remaining_control_planes(context, options.lost)
    backup = context.topology.backup
    storage = storage_for(backup, Path()) if backup else SnapshotStorage("", Path())
    status = run_async(lambda: _restore(options, context, control_planes, storage))
    kept = [it.mount_point for node in control_planes for it in context.topology.platform.volumes_of(node).values()]
    warn_about_erased_disks(context, [node.name for node in control_planes], kept)
    return status


async def _restore(
    options: argparse.Namespace, context: ClusterContext, control_planes: list[Node], storage: SnapshotStorage
) -> int:
    credentials, wait_options = context.credentials, context.wait_options
    with storage.reading(options.snapshot) as file, ExitStack() as cleanup:
        snapshot = SnapshotFile(file, _age_identity(options, context))
        database = snapshot.check(skip_hash=options.skip_hash_check)
        checkpoint = _Checkpoint(context, database, _bootstrap_node(context.topology, control_planes))
        if await checkpoint.is_done(context):
            print_progress("resuming an unfinished restore of this snapshot; what was written since then is kept")
        else:
            observations = await _prove(options, context)
            notes = await check_origin(options, context, observations, snapshot.origin())
            source = with_new_revision(snapshot, wait_options.report)
            cleanup.enter_context(checkpoint.reserved())
            await _clear_control_planes(options, context, observations, database, notes, cleanup)
            await _start_etcd(options, context, checkpoint, source)
    print_progress(
        f"{label(checkpoint.node)}: etcd is running from the snapshot; waiting for the other members to join"
    )
    await restore.wait_for_control_planes(control_planes, credentials, wait_options=wait_options)
    await _reconcile_nodes(context, control_planes)
    checkpoint.remove()
    _print_next_steps(context, options.lost)
    return 0


async def _start_etcd(
    options: argparse.Namespace, context: ClusterContext, checkpoint: "_Checkpoint", source: restore.SnapshotSource
) -> None:
    checkpoint.write()
    print_progress(f"{label(checkpoint.node)}: starting etcd from the snapshot")
    try:
        await restore.bootstrap_from_snapshot(
            checkpoint.node,
            source,
            context.credentials,
            skip_hash=options.skip_hash_check,
            may_have_started=False,
            wait_options=context.wait_options,
        )
    except OtherEtcdError:
        checkpoint.remove()  # or the next run would take that etcd for the restored one
        raise


async def _prove(
    options: argparse.Namespace, context: ClusterContext, *, is_repeated: bool = False
) -> list[EtcdDataObservation]:
    return await restore.prove_quorum_loss(
        context.topology.controlplanes,
        options.lost,
        context.credentials,
        wait_options=context.wait_options,
        accepts_leader=options.discard_current,
        is_repeated=is_repeated,
    )


async def _clear_control_planes(
    options: argparse.Namespace,
    context: ClusterContext,
    confirmed: Sequence[EtcdDataObservation],
    database: SnapshotVerifier,
    notes: Sequence[str],
    locks: ExitStack,
) -> None:
    """Confirm, save the current data, and leave every control plane waiting for the bootstrap."""
    credentials, wait_options = context.credentials, context.wait_options
    configs = _first_configs(context, confirmed)
    if _has_leader(confirmed):
        lock = CommandLock(context)
    else:  # No update makes progress, and the lock of a failed one must not delay the repair.
        lock = CommandLock(context, "without an etcd leader, the restore does not wait", is_optional=True)
    backup = RestoreBackup(context, confirmed, _age_identity(options, context))
    _confirm(
        options, context, confirmed, database, [*notes, *backup.describe(), *await _kept_volumes(context, confirmed)]
    )
    locks.enter_context(lock.held())
    if not await backup.save():
        confirm(options, "WARNING: the current etcd data could not be saved, and will be lost", context.topology.name)
    observations = await _prove(options, context, is_repeated=True)
    restore.require_as_confirmed(confirmed, observations)
    configured = [node for node in observations if node.state is not EtcdDataState.UNCONFIGURED]
    await restore.wipe_etcd(configured, credentials, wait_options=wait_options)
    await all_of(
        restore.configure(node.machine, configs[node.machine.name], credentials, wait_options=wait_options)
        for node in observations
        if node.state is EtcdDataState.UNCONFIGURED
    )


async def _kept_volumes(context: ClusterContext, observations: Sequence[EtcdDataObservation]) -> list[str]:
    """Return a line for each node that is erased and has volumes outside /var."""
    lines = []
    for machine in (observation.machine for observation in observations if observation.has_data):
        if kept := await read_kept_mounts(machine, context.credentials, context.wait_options):
            lines.append(f"{machine.name} keeps the data in {join_names(kept)}, which does not go back in time")
    return lines


async def _reconcile_nodes(context: ClusterContext, control_planes: Sequence[Node]) -> None:
    """Use the deployed workers, because the stack file may lack one, or have one that has not joined yet."""
    topology, state = context.topology, context.state
    workers = [NodeRef.of(node) for node in topology.workers]
    if state and state.is_bootstrapped:
        workers = [NodeRef(name, node.address) for name, node in state.nodes.items() if not node.is_controlplane]
    others = [*context.members, *map(NodeRef.of, (*topology.nodes, *topology.retiring))]
    await reconcile_nodes(
        list(map(NodeRef.of, control_planes)), workers, others, context.credentials, context.wait_options
    )


def _has_leader(observations: Sequence[EtcdDataObservation]) -> bool:
    return any(node.state is EtcdDataState.HAS_LEADER for node in observations)


def _first_configs(context: ClusterContext, observations: Sequence[EtcdDataObservation]) -> dict[str, str]:
    """Render the configs of the new machines from the files, because those may name another install disk by now."""
    names = [node.machine.name for node in observations if node.state is EtcdDataState.UNCONFIGURED]
    if not names:
        return {}
    if context.state is None:
        raise CliError(f"the machine config of {names[0]} needs the secrets in the Pulumi state; omit --talosconfig")
    prepared = prepare(context.stack, context.state)
    return {name: prepared.final(prepared.node(name)) for name in names}


def _remaining_control_planes(context: ClusterContext, lost: Sequence[str]) -> list[Node]:
    """Return the control planes that are not lost. Raises CliError if there are none."""
    control_planes = context.topology.controlplanes
    remaining = [node for node in control_planes if node.name not in lost]
    if not remaining:
        raise CliError(
            "no control plane is left to restore to; boot a new machine at the address of one, and remove it from"
            " --lost (docs/how-to/restore-etcd.md#restore-to-new-machines)"
        )
    return remaining


def _bootstrap_node(topology: Topology, control_planes: Sequence[Node]) -> Node:
    """Return the node that etcd starts on: the stack file's bootstrap node, unless it is lost."""
    return topology.bootstrap if topology.bootstrap in control_planes else control_planes[0]


def _age_identity(options: argparse.Namespace, context: ClusterContext) -> str:
    """Return the age identity, or "" if there is none. Only an unencrypted snapshot can be read without one."""
    if options.identity:
        return read_identity(options.identity)
    return context.state.config.get(IDENTITY, "") if context.state else ""


def _confirm(
    options: argparse.Namespace,
    context: ClusterContext,
    observations: Sequence[EtcdDataObservation],
    database: SnapshotVerifier,
    notes: Iterable[str] = (),
) -> None:
    """Describe the restore and ask for confirmation. Raises CliError without it."""
    names = [node.name for node in context.topology.controlplanes]
    if unknown := [observation for observation in observations if observation.machine.name not in names]:
        name, problem = unknown[0].machine.name, f"is not in {context.stack.path.name}; add it back"
        if any(node.name == name for node in context.topology.retiring):
            problem = "is retiring; remove its `retire` until the restore is done"
        raise CliError(f"{name} is an etcd member but {problem}, or power it off permanently and name it with --lost")
    lines = [f"{options.snapshot}: {database.size} bytes, sha256 {database.sha256[:16]}"]
    lines += [f"{label(node.machine)}: {node.detail or node.state.value}" for node in observations]
    lines.append("all of these nodes will lose their etcd data, which is replaced with the snapshot")
    lines += [*notes, *_warnings(context, observations)]
    confirm(options, "\n".join(lines), context.topology.name)


def _warnings(context: ClusterContext, observations: Sequence[EtcdDataObservation]) -> Iterator[str]:
    """Yield what else the restore erases, and what it cannot check."""
    if wiped := [observation.machine.name for observation in observations if observation.has_data]:
        yield (
            f"all of /var (the EPHEMERAL partition) is erased on {', '.join(wiped)}, including local volumes such as"
            " hostPath, local-path and Longhorn's default directory; the snapshot does not contain them"
        )
        if context.topology.allow_scheduling_on_control_planes:
            yield (
                "WARNING: these control planes run workloads, and all replicas of a volume on their system disks are"
                " erased together; save them first with `talosctl -n ADDRESS cp /var/PATH DIRECTORY`"
            )
    for observation in observations:
        if observation.state is EtcdDataState.UNCONFIGURED:
            yield f"the install disk is erased on {label(observation.machine)}, where Talos is installed"
            node = context.topology.node(observation.machine.name)
            if volumes := context.topology.platform.volumes_of(node):
                yield f"{node.name} formats the disks for {join_names(volumes)}, unless they already hold that volume"
    if restore.is_corrupt(observations):
        yield "etcd has a CORRUPT alarm; if `talos-stacks etcd status` names only one member, rejoin that one instead"
    if _has_leader(observations):
        yield "WARNING: etcd has a leader; Kubernetes stops, and everything written since the snapshot is discarded"
        return
    yield (
        f"etcd cannot list its members without a leader, so a control plane that is neither in"
        f" {context.stack.path.name}"
        " nor in cluster discovery cannot be found; it would keep its old data, so power it off first"
    )


class _Checkpoint:
    """Records that this snapshot is about to start on this node, so that a rerun recognizes the restored etcd."""

    def __init__(self, context: ClusterContext, database: SnapshotVerifier, node: Node) -> None:
        self.node = node
        name = context.topology.name
        # A copied stack can share any one of these with its original.
        owner = [context.stack.name.encode(), str(node.address).encode(), context.credentials.ca.strip()]
        digest = hashlib.sha256(b"\n".join(owner)).hexdigest()[:16]
        self._path = audit.log_path().with_name(f"restore-{name}-{digest}.json")
        self._reserved_path = self._path.with_suffix(f".{os.getpid()}")
        self._old_path = self._path.with_name(f"restore-{name}.json")  # written by 0.3.0
        self._content = {"sha256": database.sha256, "node": node.name, "address": str(node.address)}

    async def is_done(self, context: ClusterContext) -> bool:
        """Return whether etcd has a leader on the node, and this same snapshot was about to start there."""
        if not (self._matches(self._path) or self._matches(self._old_path)):
            return False
        async with context.wait_options.client_pool(context.credentials) as client_pool:
            observation = await quorum_loss.observe_node(client_pool, self.node)
        return observation.state is EtcdDataState.HAS_LEADER

    @contextmanager
    def reserved(self) -> Iterator[None]:
        """Write the content under another name, so that `write` needs no free space. Raises CliError."""
        try:
            self._reserve()
            yield
        finally:
            with suppress(OSError):
                self._reserved_path.unlink()

    def write(self) -> None:
        """Make the reserved checkpoint valid. A failure must not stop a restore that has erased the nodes."""
        try:
            self._reserved_path.touch()
            self._reserved_path.replace(self._path)
        except OSError as error:
            warn(f"cannot write {self._path}: {error.strerror}; after an interruption, the restore starts over")

    def remove(self) -> None:
        """Delete the checkpoint."""
        self._path.unlink(missing_ok=True)
        if self._matches(self._old_path):
            self._old_path.unlink()

    def _reserve(self) -> None:
        try:
            self._path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            self._reserved_path.write_text(json.dumps(self._content), encoding="utf-8")
        except OSError as error:
            raise CliError(
                f"nothing was changed: cannot write the restore's checkpoint in {self._path.parent}: {error.strerror};"
                " fix that, or set XDG_STATE_HOME to another folder"
            ) from None

    def _matches(self, path: Path) -> bool:
        try:
            is_recent = time.time() - path.stat().st_mtime <= _RESUMABLE_SECONDS
            return is_recent and json.loads(path.read_text(encoding="utf-8")) == self._content
        except (OSError, ValueError):
            return False


def _print_next_steps(context: ClusterContext, lost: Sequence[str]) -> None:
    print_result("etcd is restored, and all remaining control planes are healthy voting members")
    print_result("Kubernetes is back at the time of the snapshot; check `kubectl get nodes` and your workloads")
    stack = context.stack.name
    for name in lost:
        print_result(
            f"{name} is no longer an etcd member, and must never come back with its old data; rebuild it with"
            f" `talos-stacks replace {name} --stack {stack}`, which on bare metal needs a wiped machine at its address;"
            " until you have one, set `hold: true` for the node"
        )
    print_result(
        f"then run `talos-stacks up --refresh --stack {stack}`,"
        " which updates the manifests and Secrets that the snapshot"
        " brought back, and take a new snapshot with `talos-stacks etcd snapshot`"
    )
