"""A cluster from a snapshot: a new one that starts from it, or one whose etcd has lost its majority for good."""

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Sequence

import yaml

from talos_stacks.clients.talos import Client, Code, Credentials, TalosError
from talos_stacks.clients.talos import quorum_loss as remains
from talos_stacks.clients.talos.cluster import wait_cluster
from talos_stacks.clients.talos.conditions import ETCD, Condition, Unmet, votes
from talos_stacks.clients.talos.errors import may_be_heard, redact
from talos_stacks.clients.talos.etcd import failed_before_start
from talos_stacks.clients.talos.polling import Patience, label, until_met, wait
from talos_stacks.clients.talos.pool import Fleet, Machine
from talos_stacks.clients.talos.quorum_loss import Remains, Seen
from talos_stacks.lifecycle.snapshots.errors import SnapshotError

Pieces = Callable[[], AsyncIterator[bytes]]
"""Gives a snapshot in clear, from its beginning."""
HOLDS = 20.0
"""Seconds for which no member may know a leader before a majority counts as lost: a leader is elected within two."""
_PAUSE = 1.0
_NOT_YET = frozenset({Code.FAILED_PRECONDITION, Code.UNAVAILABLE, Code.UNAUTHENTICATED, Code.DEADLINE_EXCEEDED})


async def start(
    machine: Machine, snapshot: Pieces, credentials: Credentials, *, skip_hash: bool = False, patience: Patience
) -> None:
    """Start etcd on a control plane that waits for its bootstrap, from a snapshot; wait until it votes.

    It may be called again after a kill: an etcd that is there already is what is wanted. Raises NotReady, TalosError
    and SnapshotError.
    """
    async with patience.fleet(credentials) as fleet:
        client = await fleet.client(machine)

        async def attempt() -> Unmet | None:
            try:
                await client.etcd_recover(snapshot(), timeout=patience.timeout)
                await client.bootstrap(recover=True, skip_hash_check=skip_hash)
            except TalosError as error:
                if error.code in _NOT_YET:
                    return Unmet(error.message, error.cure, "it to take the snapshot")
                if error.code is not Code.ALREADY_EXISTS:
                    raise
            return None

        await until_met(machine, attempt, patience)
    await wait([(machine, [_RESTORED, ETCD, votes(())])], credentials, patience=patience)


async def prove_lost(
    planes: Sequence[Machine], lost: Collection[str], credentials: Credentials, *, patience: Patience
) -> list[Seen]:
    """Return what the control planes are, once none that may live has known a leader for some time.

    ``lost`` are those that a person says are gone for good. Raises SnapshotError where etcd lives, and where a machine
    does not say in time.
    """
    clock = asyncio.get_running_loop().time
    began = silent_since = clock()
    async with patience.fleet(credentials) as fleet:
        while True:
            seen = await remains.look(fleet, planes, lost)
            _refuse_the_living(seen, lost)
            unknown = [each for each in seen if each.remains is Remains.UNKNOWN]
            if unknown:
                silent_since = clock()
                if clock() - began > patience.timeout / 4:
                    raise SnapshotError(_not_proven(unknown))
            elif clock() - silent_since >= HOLDS:
                return seen
            await asyncio.sleep(_PAUSE)


async def empty(seen: Iterable[Seen], credentials: Credentials, *, patience: Patience) -> None:
    """Wipe etcd's data from every machine that has some, and wait until all of them wait for a bootstrap."""
    seen = list(seen)
    async with patience.fleet(credentials) as fleet:
        for each in seen:
            if each.remains is Remains.HAS_DATA:
                patience.report(f"{label(each.machine)}: wiping the EPHEMERAL partition (/var) and rebooting")
                await _wipe(await fleet.client(each.machine))
            elif each.remains is Remains.FAILED:  # a failed service does not join by itself
                patience.report(f"{label(each.machine)}: rebooting to restart its failed etcd service")
                with may_be_heard():
                    await (await fleet.client(each.machine)).reboot()
    await wait([(each.machine, [WAITS]) for each in seen], credentials, patience=patience)


async def until_whole(planes: Sequence[Machine], credentials: Credentials, *, patience: Patience) -> None:
    """Wait until all control planes have joined, vote, and have a healthy API."""
    await wait_cluster(planes, (), credentials, patience=patience)


async def _waits(fleet: Fleet, machine: Machine) -> Unmet | None:
    service = (await (await fleet.client(machine)).services()).get("etcd")
    if service and service.state == "Preparing":
        return None
    said = f"its etcd is {service.state}: {service.message}" if service else "it has no etcd service yet"
    return Unmet(said, f"`talosctl -n {machine.address} service etcd` and its console say more")


WAITS = Condition("it to wait for its bootstrap", _waits)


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
    labels = ("EPHEMERAL", *(("ETCD",) if _has_volume(await client.machine_configuration()) else ()))
    with may_be_heard():
        await client.reset(graceful=False, reboot=True, labels=labels)


def _has_volume(configuration: str) -> bool:
    """Tell whether etcd has a volume of its own, which wiping EPHEMERAL spares: from Talos 1.14 on."""
    documents = yaml.safe_load_all(configuration)
    return any(each.get("kind") == "VolumeConfig" and each.get("name") == "ETCD" for each in documents if each)


def _refuse_the_living(seen: Iterable[Seen], lost: Collection[str]) -> None:
    seen = list(seen)
    if lives := [each for each in seen if each.remains is Remains.LIVES]:
        raise SnapshotError(
            "\n".join(
                [
                    "etcd lives: nothing was touched, as a restore would throw away what it has",
                    *map(str, lives),
                    "a member that is sick is replaced, not restored: `talos-stacks etcd status` says what is wrong",
                ]
            )
        )
    if back := [each for each in seen if each.machine.name in lost]:
        names = ", ".join(each.machine.name for each in back)
        raise SnapshotError(f"{names} answers, so it is not lost: leave --lost out for it, or turn it off for good")


def _not_proven(unknown: Iterable[Seen]) -> str:
    return "\n".join(
        [
            "it is not proven that etcd has lost its majority, so nothing was touched; these may live:",
            *map(str, unknown),
            "bring them back, or say of each that is gone for good, and will never come back with its data:"
            " --lost NAME",
        ]
    )
