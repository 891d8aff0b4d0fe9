"""Start a new cluster from an etcd snapshot, or restore one that has permanently lost quorum."""

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Sequence

import yaml

from talos_stacks import progress
from talos_stacks.clients.talos import Client, Code, Credentials, TalosError
from talos_stacks.clients.talos.errors import ignore_lost_connection, redact
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.health import quorum_loss
from talos_stacks.health.cluster import wait_for_healthy_cluster
from talos_stacks.health.conditions import ETCD, Condition, Unmet, etcd_voter
from talos_stacks.health.etcd import failed_before_start, retrying_failed_joins
from talos_stacks.health.polling import WaitOptions, label, poll_until, report_heartbeats, wait
from talos_stacks.health.quorum_loss import EtcdDataObservation, EtcdDataState
from talos_stacks.lifecycle.snapshots.errors import SnapshotError

SnapshotSource = Callable[[], AsyncIterator[bytes]]
"""Returns a new stream of the plaintext snapshot."""
LEADERLESS_SECONDS = 20.0
"""Seconds without any leader after which quorum counts as lost. An election takes up to two."""
_PAUSE = 1.0
_RETRYABLE = frozenset({Code.FAILED_PRECONDITION, Code.UNAVAILABLE, Code.UNAUTHENTICATED, Code.DEADLINE_EXCEEDED})


async def bootstrap_from_snapshot(
    machine: Addressable,
    snapshot: SnapshotSource,
    credentials: Credentials,
    *,
    skip_hash: bool = False,
    wait_options: WaitOptions,
) -> None:
    """Bootstrap etcd from a snapshot on a control plane that is waiting for it, and wait until the member votes.

    It is safe to call again after an interruption: an existing etcd counts as success. Raises NotReady, TalosError and
    SnapshotError.
    """
    async with wait_options.client_pool(credentials) as client_pool:
        client = await client_pool.client(machine)

        async def attempt() -> Unmet | None:
            try:
                await client.etcd_recover(snapshot(), timeout=wait_options.timeout)
                await client.bootstrap(recover=True, skip_hash_check=skip_hash)
            except TalosError as error:
                if error.code in _RETRYABLE:
                    return Unmet(error.message, error.hint, "the node to accept the snapshot")
                if error.code is not Code.ALREADY_EXISTS:
                    raise
            return None

        await poll_until(machine, attempt, wait_options)
    await wait([(machine, [_RESTORED, ETCD, etcd_voter(())])], credentials, wait_options=wait_options)


async def prove_quorum_loss(
    control_planes: Sequence[Addressable], lost: Collection[str], credentials: Credentials, *, wait_options: WaitOptions
) -> list[EtcdDataObservation]:
    """Wait until no member has had a leader for ``LEADERLESS_SECONDS`` seconds. Return each control plane's state.

    ``lost`` has the nodes that the operator declares permanently lost. Raises SnapshotError if a member has a leader,
    or if the state of a node stays unknown.
    """
    clock = asyncio.get_running_loop().time
    start_time = leaderless_since = clock()
    heartbeats = report_heartbeats(wait_options.report, "still checking for an etcd leader after {:.0f} s".format)
    async with wait_options.client_pool(credentials) as client_pool, heartbeats:
        while True:
            observations = await quorum_loss.observe_cluster(client_pool, control_planes, lost)
            _reject_if_alive(observations, lost)
            unknown = [node for node in observations if node.state is EtcdDataState.UNKNOWN]
            if unknown:
                leaderless_since = clock()
                if clock() - start_time > wait_options.timeout / 4:
                    raise SnapshotError(_not_proven(unknown))
            elif clock() - leaderless_since >= LEADERLESS_SECONDS:
                return observations
            await asyncio.sleep(_PAUSE)


async def wipe_etcd(
    observations: Iterable[EtcdDataObservation], credentials: Credentials, *, wait_options: WaitOptions
) -> None:
    """Wipe the etcd data from every node that has any, and wait until all are waiting to be bootstrapped."""
    observations = list(observations)
    async with wait_options.client_pool(credentials) as client_pool:
        for node in observations:
            if node.state is EtcdDataState.HAS_DATA:
                wait_options.report(
                    progress.activity(node.machine, "wiping the EPHEMERAL partition (/var) and rebooting")
                )
                await _wipe(await client_pool.client(node.machine))
            elif node.state is EtcdDataState.FAILED:  # a failed service does not join by itself
                wait_options.report(progress.activity(node.machine, "rebooting to restart its failed etcd service"))
                with ignore_lost_connection():
                    await (await client_pool.client(node.machine)).reboot()
    joining = [node.machine for node in observations if node.state is EtcdDataState.EMPTY]
    async with retrying_failed_joins(joining, credentials, wait_options=wait_options):
        checks = [(node.machine, [AWAITS_BOOTSTRAP]) for node in observations]
        await wait(checks, credentials, wait_options=wait_options)


async def wait_for_control_planes(
    control_planes: Sequence[Addressable], credentials: Credentials, *, wait_options: WaitOptions
) -> None:
    """Wait until all control planes have joined etcd as voters and have a healthy API server."""
    async with retrying_failed_joins(control_planes, credentials, wait_options=wait_options):
        await wait_for_healthy_cluster(control_planes, (), credentials, wait_options=wait_options)


async def _awaits_bootstrap(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    service = (await (await client_pool.client(machine)).services()).get("etcd")
    if service and service.state == "Preparing":
        return None
    state = f"etcd is {service.state}: {service.message}" if service else "the node has no etcd service yet"
    return Unmet(state, f"see `talosctl -n {machine.address} service etcd` and the node's console")


AWAITS_BOOTSTRAP = Condition("etcd to be ready for bootstrap", _awaits_bootstrap)


async def _restored(client_pool: ClientPool, machine: Addressable) -> None:
    """Raise SnapshotError if the restore has failed. Bootstrap returns OK before Talos reads the snapshot."""
    service = (await (await client_pool.client(machine)).services()).get("etcd")
    if service and failed_before_start(service):
        raise SnapshotError(
            f"{label(machine)}: etcd did not start from the snapshot: {redact(service.message)}; check the free space"
            " in /var, or use another snapshot, and run the same command again"
        )


_RESTORED = Condition("etcd to start from the snapshot", _restored)


async def _wipe(client: Client) -> None:
    labels = ("EPHEMERAL", *(("ETCD",) if _has_etcd_volume(await client.machine_configuration()) else ()))
    with ignore_lost_connection():
        await client.reset(graceful=False, reboot=True, labels=labels)


def _has_etcd_volume(configuration: str) -> bool:
    """Return whether etcd has its own volume (Talos 1.14 and later), which wiping EPHEMERAL does not erase."""
    documents = yaml.safe_load_all(configuration)
    return any(
        document.get("kind") == "VolumeConfig" and document.get("name") == "ETCD" for document in documents if document
    )


def _reject_if_alive(observations: Iterable[EtcdDataObservation], lost: Collection[str]) -> None:
    observations = list(observations)
    if with_leader := [node for node in observations if node.state is EtcdDataState.HAS_LEADER]:
        raise SnapshotError(
            "\n".join(
                [
                    "etcd still has a leader; nothing was changed, because a restore would discard its data",
                    *map(str, with_leader),
                    "replace an unhealthy member instead of restoring; see `talos-stacks etcd status`",
                ]
            )
        )
    if responding := [node for node in observations if node.machine.name in lost]:
        names = ", ".join(node.machine.name for node in responding)
        raise SnapshotError(f"{names} still responds; remove it from --lost, or power it off permanently")


def _not_proven(unknown: Iterable[EtcdDataObservation]) -> str:
    return "\n".join(
        [
            "cannot prove that etcd has lost quorum, so nothing was changed; these nodes may still be running:",
            *map(str, unknown),
            "bring them back, or pass --lost NAME for each one that will never come back with its data",
        ]
    )
