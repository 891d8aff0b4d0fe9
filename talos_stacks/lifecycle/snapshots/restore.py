"""Start a new cluster from an etcd snapshot, or restore one that has permanently lost quorum."""

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Sequence

import yaml

from talos_stacks.clients.talos import Client, Code, Credentials, TalosError, quorum_loss
from talos_stacks.clients.talos.cluster import wait_cluster
from talos_stacks.clients.talos.conditions import ETCD, Condition, Unmet, votes
from talos_stacks.clients.talos.errors import may_be_heard, redact
from talos_stacks.clients.talos.etcd import failed_before_start
from talos_stacks.clients.talos.polling import Patience, label, until_met, wait
from talos_stacks.clients.talos.pool import Fleet, Machine
from talos_stacks.clients.talos.quorum_loss import Remains, Seen
from talos_stacks.lifecycle.snapshots.errors import SnapshotError

Pieces = Callable[[], AsyncIterator[bytes]]
"""Returns a new stream of the plaintext snapshot."""
HOLDS = 20.0
"""Seconds without any leader after which quorum counts as lost. An election takes up to two."""
_PAUSE = 1.0
_RETRYABLE = frozenset({Code.FAILED_PRECONDITION, Code.UNAVAILABLE, Code.UNAUTHENTICATED, Code.DEADLINE_EXCEEDED})


async def start(
    machine: Machine, snapshot: Pieces, credentials: Credentials, *, skip_hash: bool = False, patience: Patience
) -> None:
    """Bootstrap etcd from a snapshot on a control plane that is waiting for it, and wait until the member votes.

    It is safe to call again after an interruption: an existing etcd counts as success. Raises NotReady, TalosError and
    SnapshotError.
    """
    async with patience.fleet(credentials) as fleet:
        client = await fleet.client(machine)

        async def attempt() -> Unmet | None:
            try:
                await client.etcd_recover(snapshot(), timeout=patience.timeout)
                await client.bootstrap(recover=True, skip_hash_check=skip_hash)
            except TalosError as error:
                if error.code in _RETRYABLE:
                    return Unmet(error.message, error.cure, "the node to accept the snapshot")
                if error.code is not Code.ALREADY_EXISTS:
                    raise
            return None

        await until_met(machine, attempt, patience)
    await wait([(machine, [_RESTORED, ETCD, votes(())])], credentials, patience=patience)


async def prove_lost(
    control_planes: Sequence[Machine], lost: Collection[str], credentials: Credentials, *, patience: Patience
) -> list[Seen]:
    """Wait until no member has had a leader for ``HOLDS`` seconds, and return the state of each control plane.

    ``lost`` has the nodes that the operator declares permanently lost. Raises SnapshotError if a member has a leader,
    or if the state of a node stays unknown.
    """
    clock = asyncio.get_running_loop().time
    start_time = leaderless_since = clock()
    async with patience.fleet(credentials) as fleet:
        while True:
            observations = await quorum_loss.look(fleet, control_planes, lost)
            _reject_if_alive(observations, lost)
            unknown = [node for node in observations if node.remains is Remains.UNKNOWN]
            if unknown:
                leaderless_since = clock()
                if clock() - start_time > patience.timeout / 4:
                    raise SnapshotError(_not_proven(unknown))
            elif clock() - leaderless_since >= HOLDS:
                return observations
            await asyncio.sleep(_PAUSE)


async def empty(observations: Iterable[Seen], credentials: Credentials, *, patience: Patience) -> None:
    """Wipe the etcd data from every node that has any, and wait until all are waiting to be bootstrapped."""
    observations = list(observations)
    async with patience.fleet(credentials) as fleet:
        for node in observations:
            if node.remains is Remains.HAS_DATA:
                patience.report(f"{label(node.machine)}: wiping the EPHEMERAL partition (/var) and rebooting")
                await _wipe(await fleet.client(node.machine))
            elif node.remains is Remains.FAILED:  # a failed service does not join by itself
                patience.report(f"{label(node.machine)}: rebooting to restart its failed etcd service")
                with may_be_heard():
                    await (await fleet.client(node.machine)).reboot()
    await wait([(node.machine, [WAITS]) for node in observations], credentials, patience=patience)


async def until_whole(control_planes: Sequence[Machine], credentials: Credentials, *, patience: Patience) -> None:
    """Wait until all control planes have joined etcd as voters and have a healthy API server."""
    await wait_cluster(control_planes, (), credentials, patience=patience)


async def _awaits_bootstrap(fleet: Fleet, machine: Machine) -> Unmet | None:
    service = (await (await fleet.client(machine)).services()).get("etcd")
    if service and service.state == "Preparing":
        return None
    state = f"etcd is {service.state}: {service.message}" if service else "the node has no etcd service yet"
    return Unmet(state, f"see `talosctl -n {machine.address} service etcd` and the node's console")


WAITS = Condition("etcd to be ready for bootstrap", _awaits_bootstrap)


async def _restored(fleet: Fleet, machine: Machine) -> None:
    """Raise SnapshotError if the restore has failed. Bootstrap returns OK before Talos reads the snapshot."""
    service = (await (await fleet.client(machine)).services()).get("etcd")
    if service and failed_before_start(service):
        raise SnapshotError(
            f"{label(machine)}: etcd did not start from the snapshot: {redact(service.message)}; check the free space"
            " in /var, or use another snapshot, and run the same command again"
        )


_RESTORED = Condition("etcd to start from the snapshot", _restored)


async def _wipe(client: Client) -> None:
    labels = ("EPHEMERAL", *(("ETCD",) if _has_etcd_volume(await client.machine_configuration()) else ()))
    with may_be_heard():
        await client.reset(graceful=False, reboot=True, labels=labels)


def _has_etcd_volume(configuration: str) -> bool:
    """Return whether etcd has its own volume (Talos 1.14 and later), which wiping EPHEMERAL does not erase."""
    documents = yaml.safe_load_all(configuration)
    return any(
        document.get("kind") == "VolumeConfig" and document.get("name") == "ETCD" for document in documents if document
    )


def _reject_if_alive(observations: Iterable[Seen], lost: Collection[str]) -> None:
    observations = list(observations)
    if with_leader := [node for node in observations if node.remains is Remains.LIVES]:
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


def _not_proven(unknown: Iterable[Seen]) -> str:
    return "\n".join(
        [
            "cannot prove that etcd has lost quorum, so nothing was changed; these nodes may still be running:",
            *map(str, unknown),
            "bring them back, or pass --lost NAME for each one that will never come back with its data",
        ]
    )
