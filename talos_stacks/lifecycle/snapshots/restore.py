"""Start a new cluster from an etcd snapshot, or restore an existing one."""

import asyncio
import operator
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Sequence
from dataclasses import replace
from functools import partial

import yaml

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, nodes
from talos_stacks.clients.talos import Code, Credentials, NotReady, TalosError
from talos_stacks.clients.talos.errors import ignore_lost_connection, redact
from talos_stacks.clients.talos.machine_config import KUBELET
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core import progress
from talos_stacks.core.concurrency import poll
from talos_stacks.lifecycle.health import etcd, kubelet
from talos_stacks.lifecycle.health.cluster import wait_for_healthy_cluster
from talos_stacks.lifecycle.health.conditions import API_RESPONDS, ETCD, INSTALLED, Condition, etcd_voter, rebooted
from talos_stacks.lifecycle.health.etcd import (
    EtcdDataObservation,
    EtcdDataState,
    retrying_failed_joins,
)
from talos_stacks.lifecycle.health.etcd_alarms import CORRUPT, alarms_in
from talos_stacks.lifecycle.health.local_etcd import read_local_etcd
from talos_stacks.lifecycle.health.members import UNREACHABLE, UNREACHABLE_HINT
from talos_stacks.lifecycle.health.polling import (
    Report,
    WaitOptions,
    all_of,
    label,
    poll_until,
    report_heartbeats,
    wait,
    warn,
)
from talos_stacks.lifecycle.health.quorum import majority
from talos_stacks.lifecycle.health.unmet import Unknown, Unmet
from talos_stacks.lifecycle.health.untested import require_tested
from talos_stacks.lifecycle.node.kubernetes_node import poll_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.snapshots.storage import SnapshotError, UnreachableError

SnapshotSource = Callable[[], AsyncIterator[bytes]]
"""Returns a new stream of the plaintext snapshot."""
LEADERLESS_SECONDS = 20.0
"""Seconds without any leader after which quorum counts as lost. An election takes up to two."""
_ELECTION_SECONDS = 2.0
_PAUSE = 1.0
_ERASE_ROUNDS = 3
_RETRYABLE = frozenset({Code.FAILED_PRECONDITION, Code.UNAVAILABLE, Code.UNAUTHENTICATED, Code.DEADLINE_EXCEEDED})
_REGISTRATION_TIMEOUT = 120.0  # seconds


async def bootstrap_from_snapshot(
    machine: Addressable,
    snapshot: SnapshotSource,
    credentials: Credentials,
    *,
    skip_hash: bool = False,
    wait_options: WaitOptions,
) -> None:
    """Bootstrap etcd from a snapshot on a control plane that is waiting for it, and wait until the member votes.

    A node that has etcd data keeps it, because an attempt whose answer was lost may have started that etcd. Only
    ``proof.finish_restore`` tells whether it has the snapshot. Raises NotReady, TalosError and SnapshotError.
    """
    async with wait_options.client_pool(credentials) as client_pool:
        client = await client_pool.client(machine)

        async def attempt() -> bool | Unmet:
            try:
                await client.etcd_recover(snapshot(), timeout=wait_options.timeout)
                await client.bootstrap(recover=True, skip_hash_check=skip_hash)
            except TalosError as error:
                if error.code in _RETRYABLE:
                    return Unmet(error.message, error.hint, "the node to accept the snapshot")
                if error.code is not Code.ALREADY_EXISTS:
                    raise
                return False
            return True

        await _clear_failed_recovery(client_pool, machine, wait_options)
        is_accepted = await poll_until(machine, attempt, wait_options)
    await wait([(machine, [_RESTORED, ETCD, etcd_voter(())])], credentials, wait_options=wait_options)
    if is_accepted:  # The proof needs the API server, which should not have to start without writes.
        await clear_restored_alarms(machine, credentials, wait_options)


async def _clear_failed_recovery(client_pool: ClientPool, machine: Addressable, wait_options: WaitOptions) -> None:
    """From 1.15, Talos keeps the error of an earlier attempt during the next one, which would so seem to fail."""

    async def probe() -> bool | Unknown:
        try:
            local = await read_local_etcd(await client_pool.client(machine))
        except TalosError as error:
            return Unknown.from_error(error)
        return bool(local.membership and local.failure)

    if await poll_until(machine, probe, wait_options):
        await _reboot_failed(client_pool, machine, wait_options.report)
        await wait([(machine, [AWAITS_BOOTSTRAP])], client_pool.credentials, wait_options=wait_options)


async def _reboot_failed(client_pool: ClientPool, machine: Addressable, report: Report) -> None:
    report(progress.activity(machine, "rebooting to restart its failed etcd service"))
    with ignore_lost_connection():
        await (await client_pool.client(machine)).reboot()


async def clear_restored_alarms(machine: Addressable, credentials: Credentials, wait_options: WaitOptions) -> None:
    """Clear the alarms that a snapshot brings along, with which the new etcd would reject writes. Raises NotReady."""
    kinds: set[str] = set()

    async def clear(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
        client = await client_pool.client(machine)
        if alarms := alarms_in(await client.etcd_status()):
            kinds.update(alarm.kind for alarm in alarms)
            await client.etcd_disarm()
            alarms = alarms_in(await client.etcd_status())
        if alarms:
            return Unmet(f"etcd has a {alarms[0].kind} alarm", "run `talos-stacks etcd status` for the repair")
        return None

    await wait([(machine, [Condition("etcd to have no alarm", clear)])], credentials, wait_options=wait_options)
    if kinds:
        names = " and ".join(sorted(kinds))
        warn(wait_options.report, f"cleared the {names} alarm that was active when the snapshot was taken")


async def has_leader(machine: Addressable, credentials: Credentials, *, wait_options: WaitOptions) -> bool:
    """Return whether the etcd member of a node has a leader. Raises NotReady if the node does not tell."""

    async def probe() -> bool | Unknown:
        node = await etcd.observe_node(client_pool, machine)
        if node.state is EtcdDataState.UNKNOWN:
            hint = f"bring the node back, or pass --lost {machine.name} if it will never come back with its data"
            return Unknown(node.detail, hint, "the state of its etcd")
        return node.state is EtcdDataState.HAS_LEADER

    async with wait_options.client_pool(credentials) as client_pool:
        return await poll_until(machine, probe, wait_options)


async def prove_quorum_loss(
    control_planes: Sequence[Addressable],
    lost: Collection[str],
    credentials: Credentials,
    *,
    wait_options: WaitOptions,
    accepts_leader: bool = False,
    is_repeated: bool = False,
) -> list[EtcdDataObservation]:
    """Wait until no member has had a leader for ``LEADERLESS_SECONDS`` seconds. Return each control plane's state.

    ``lost`` has the nodes that the operator declares permanently lost. With ``accepts_leader`` or a CORRUPT alarm, a
    leader ends the wait. Raises SnapshotError for any other leader, or if the state of a node stays unknown.
    A proof that ``is_repeated`` only outlasts an election.
    """
    duration = min(LEADERLESS_SECONDS, _ELECTION_SECONDS) if is_repeated else LEADERLESS_SECONDS
    clock = asyncio.get_running_loop().time
    heartbeats = report_heartbeats(wait_options.report, "still checking for an etcd leader after {:.0f} s".format)
    async with wait_options.client_pool(credentials) as client_pool, heartbeats:
        await _wait_for_connection(
            client_pool, [node for node in control_planes if node.name not in lost], wait_options
        )
        start_time = leaderless_since = clock()
        while True:
            observations = await etcd.observe_cluster(client_pool, control_planes, lost)
            serving = [node for node in observations if node.state is EtcdDataState.HAS_LEADER]
            if serving and not (accepts_leader or is_corrupt(serving)):
                raise SnapshotError(_describe_leader(serving))
            if responding := ", ".join(node.machine.name for node in observations if node.machine.name in lost):
                raise SnapshotError(f"{responding} still responds; remove it from --lost, or power it off permanently")
            unknown = [node for node in observations if node.state is EtcdDataState.UNKNOWN]
            if unknown:
                leaderless_since = clock()
                if clock() - start_time > wait_options.timeout / 4:
                    raise SnapshotError(_not_proven(unknown, has_leader=bool(serving)))
            elif serving:
                if lost:
                    await _reject_hidden_members(client_pool, serving)
                return observations
            elif clock() - leaderless_since >= duration:
                return observations
            await asyncio.sleep(_PAUSE)


def require_as_confirmed(confirmed: Sequence[EtcdDataObservation], current: Sequence[EtcdDataObservation]) -> None:
    """Raise SnapshotError if a restore would now destroy something that the confirmation did not show."""
    before = {label(node.machine): node for node in confirmed}
    after = {label(node.machine): node for node in current}
    changes = [f"{name}: is no longer found" for name in before if name not in after]
    for name, node in after.items():
        if name not in before:
            changes.append(f"{name}: was not in the confirmation, now `{_describe_state(node)}`")
        elif _loses_more(before[name], node):
            changes.append(f"{name}: confirmed as `{_describe_state(before[name])}`, now `{_describe_state(node)}`")
    if changes:
        problem = "nothing was erased: the control planes have changed since the confirmation"
        raise SnapshotError("\n".join([problem, *changes, "check `talos-stacks etcd status` before you restore again"]))


def _loses_more(before: EtcdDataObservation, after: EtcdDataObservation) -> bool:
    if before.status and after.status and before.status.member_id != after.status.member_id:
        return True
    if after.state in (EtcdDataState.HAS_LEADER, EtcdDataState.UNCONFIGURED):
        return before.state is not after.state
    return after.has_data and not before.has_data


def _describe_state(node: EtcdDataObservation) -> str:
    member = f" (member {node.status.member_id:016x})" if node.status else ""
    return f"{node.state.value}{member}"


async def wipe_etcd(
    observations: Iterable[EtcdDataObservation], credentials: Credentials, *, wait_options: WaitOptions
) -> None:
    """Wipe the etcd data from every node that has any, and wait until all are waiting to be bootstrapped."""
    observations = list(observations)
    async with wait_options.client_pool(credentials) as client_pool:
        if any(node.has_data for node in observations):
            await require_tested(client_pool, [node.machine for node in observations])
        await _erase_members(
            client_pool, [node.machine for node in observations if node.has_data], credentials, wait_options
        )
        for node in observations:
            if node.state is EtcdDataState.FAILED:  # a failed service does not join by itself
                await _reboot_failed(client_pool, node.machine, wait_options.report)
    joining = [node.machine for node in observations if node.state is EtcdDataState.EMPTY]
    async with retrying_failed_joins(joining, credentials, wait_options=wait_options):
        checks = [(node.machine, [AWAITS_BOOTSTRAP]) for node in observations]
        await wait(checks, credentials, wait_options=wait_options)


async def _erase_members(
    client_pool: ClientPool, members: Sequence[Addressable], credentials: Credentials, wait_options: WaitOptions
) -> None:
    """Erase the members until none has data. Raises SnapshotError if one still has after ``_ERASE_ROUNDS`` rounds.

    A node that boots while the others are still shutting down rejoins their cluster, and gets the old data back:
    ``addMember`` in Talos replaces a member with the same name. So a node counts as empty only after all have rebooted.
    """
    with_data = members
    for _ in range(_ERASE_ROUNDS):
        boot_ids = {machine.name: await (await client_pool.client(machine)).boot_id() for machine in with_data}
        for machine in with_data:
            await erase_etcd_data(client_pool, machine, wait_options.report)
        checks = [(machine, [rebooted(boot_ids[machine.name]), _DATA_STATE_KNOWN]) for machine in with_data]
        await wait(checks, credentials, wait_options=wait_options)
        with_data = [machine for machine in members if (await etcd.observe_node(client_pool, machine)).has_data]
        if not with_data:
            return
        for machine in with_data:
            warn(wait_options.report, f"{label(machine)} has the old etcd data after its reboot")
    lines = [f"the snapshot was not restored: these nodes have the old etcd data after {_ERASE_ROUNDS} attempts"]
    lines += [f"{label(machine)}: {_service_hint(machine)}" for machine in with_data]
    lines.append("if they rejoin an etcd member that is not in the stack, power that machine off")
    lines.append("when the cause is fixed, run the same command again")
    raise SnapshotError("\n".join(lines))


async def configure(machine: Addressable, config: str, credentials: Credentials, *, wait_options: WaitOptions) -> None:
    """Configure a control plane that the operator has confirmed to be in maintenance mode, and wait until it boots."""
    wait_options.report(progress.activity(machine, "applying its machine config"))
    async with wait_options.client_pool(credentials) as client_pool:
        await (await client_pool.anonymous(machine)).apply(config)
    await wait([(machine, [API_RESPONDS, INSTALLED, AWAITS_BOOTSTRAP])], credentials, wait_options=wait_options)


async def wait_for_control_planes(
    control_planes: Sequence[Addressable], credentials: Credentials, *, wait_options: WaitOptions
) -> None:
    """Wait until all control planes have joined etcd as voters and have a healthy API server."""
    async with retrying_failed_joins(control_planes, credentials, wait_options=wait_options):
        await wait_for_healthy_cluster(control_planes, (), credentials, wait_options=wait_options)


async def _awaits_bootstrap(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    local = await read_local_etcd(await client_pool.client(machine))
    return None if local.awaits_bootstrap else Unmet(str(local), f"{local.hint} and the node's console")


AWAITS_BOOTSTRAP = Condition("etcd to be ready for bootstrap", _awaits_bootstrap)


async def _data_state_known(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    node = await etcd.observe_node(client_pool, machine)
    return Unmet(node.detail, _service_hint(machine)) if node.state is EtcdDataState.UNKNOWN else None


_DATA_STATE_KNOWN = Condition("its etcd service to start", _data_state_known)


def _service_hint(machine: Addressable) -> str:
    return f"see `talosctl -n {machine.address} dmesg` and the node's console"


async def _restored(client_pool: ClientPool, machine: Addressable) -> None:
    """Raise SnapshotError if the restore has failed. Bootstrap returns OK before Talos reads the snapshot."""
    if failure := (await read_local_etcd(await client_pool.client(machine))).failure:
        raise SnapshotError(
            f"{label(machine)}: etcd did not start from the snapshot: {redact(failure)}; check the free space"
            " in /var, or use another snapshot, and run the same command again"
        )


_RESTORED = Condition("etcd to start from the snapshot", _restored)


async def erase_etcd_data(client_pool: ClientPool, machine: Addressable, report: Report) -> None:
    """Start a reset that erases /var and keeps the machine config. This takes no precaution. Raises TalosError."""
    report(progress.activity(machine, "wiping the EPHEMERAL partition (/var) and rebooting"))
    client = await client_pool.client(machine)
    labels = ("EPHEMERAL", *(("ETCD",) if _has_etcd_volume(await client.machine_configuration()) else ()))
    with ignore_lost_connection():
        await client.reset(graceful=False, reboot=True, labels=labels)


def _has_etcd_volume(configuration: str) -> bool:
    """Return whether etcd has its own volume (Talos 1.14 and later), which wiping EPHEMERAL does not erase."""
    documents = yaml.safe_load_all(configuration)
    return any(
        document.get("kind") == "VolumeConfig" and document.get("name") == "ETCD" for document in documents if document
    )


def is_corrupt(observations: Iterable[EtcdDataObservation]) -> bool:
    return any(alarm.kind == CORRUPT for node in observations if node.status for alarm in alarms_in(node.status))


def _describe_leader(serving: Iterable[EtcdDataObservation]) -> str:
    problem = "etcd still has a leader; nothing was changed, because a restore would discard its data"
    hint = "to go back to the snapshot anyway, add --discard-current; `talos-stacks etcd rejoin` repairs one member"
    return "\n".join([problem, *map(str, serving), hint])


async def _reject_hidden_members(client_pool: ClientPool, serving: Sequence[EtcdDataObservation]) -> None:
    """Raise SnapshotError if the leader needs a node that was declared lost, which therefore still runs."""
    voters = [(node.machine, node.status) for node in serving if node.status and not node.status.is_learner]
    if voters:
        machine, status = voters[0]
        members = await (await client_pool.client(machine)).etcd_members(local=True)
        has_majority = len(voters) >= majority(sum(not member.is_learner for member in members))
        if has_majority and any(own.member_id == status.leader for _, own in voters):
            return
    raise SnapshotError(
        "nothing was changed: etcd has its leader through a node in --lost, which would keep the old data; make that"
        " node reachable, or power it off permanently"
    )


def _not_proven(unknown: Iterable[EtcdDataObservation], *, has_leader: bool) -> str:
    problem = "cannot erase all etcd members" if has_leader else "cannot prove that etcd has lost quorum"
    title = f"{problem}, so nothing was changed; these nodes may still be running:"
    hint = "bring them back, or pass --lost NAME for each one that will never come back with its data"
    return "\n".join([title, *map(str, unknown), hint])


async def _wait_for_connection(
    client_pool: ClientPool, control_planes: Sequence[Addressable], wait_options: WaitOptions
) -> None:
    """Raise UnreachableError unless a control plane answers in time. After an interrupted restore, they all reboot."""
    if not await etcd.is_unreachable(client_pool, control_planes):
        return
    warn(wait_options.report, f"{UNREACHABLE}; waiting in case they reboot, otherwise {UNREACHABLE_HINT}")
    is_unreachable = partial(etcd.is_unreachable, client_pool, control_planes)
    if await poll(is_unreachable, until=operator.not_, interval=_PAUSE, timeout=wait_options.timeout / 4):
        raise UnreachableError(f"nothing was changed: {UNREACHABLE}; {UNREACHABLE_HINT}")


async def reconcile_nodes(
    control_planes: Sequence[NodeRef],
    workers: Sequence[NodeRef],
    others: Sequence[NodeRef],
    credentials: Credentials,
    wait_options: WaitOptions,
) -> None:
    """Have each worker without a Node register one, and warn about each Node without a machine.

    ``others`` are machines that may have a Node, but are left alone. Failures are warnings, because etcd is restored.
    """
    report = wait_options.report
    async with wait_options.client_pool(credentials) as client_pool:
        try:
            found = list(await poll_api(client_pool, control_planes, control_planes[0], wait_options, nodes.nodes))
        except (NotReady, KubernetesError) as error:
            warn(report, f"cannot check the Nodes: {error}; restart the kubelet of each node that has none")
            return
        for node in found:
            if not any(node.is_at(machine.address, machine.name) for machine in (*control_planes, *workers, *others)):
                warn(
                    report,
                    f"the snapshot has the Node {node.name}, which is no node of this stack; if its machine is gone,"
                    f" run `kubectl delete node {node.name}`",
                )
        missing = [worker for worker in workers if not any(node.is_at(worker.address, worker.name) for node in found)]
        await all_of(_register(worker, control_planes, client_pool, wait_options) for worker in missing)


async def _register(
    worker: NodeRef, control_planes: Sequence[NodeRef], client_pool: ClientPool, wait_options: WaitOptions
) -> None:
    async def find_node(api: Client) -> Node | Unmet:
        node = await nodes.node_at(api, worker.address, worker.name)
        return node or Unmet("its restarted kubelet has registered none", "", "its Node")

    report = wait_options.report
    short = replace(wait_options, timeout=min(wait_options.timeout, _REGISTRATION_TIMEOUT))
    try:
        client = await client_pool.client(worker)
        if await kubelet.node_name(client) is None:
            return
        report(progress.activity(worker, "restarting its kubelet, because the snapshot has no Node for it"))
        await client.restart_service(KUBELET.name)
        await poll_api(client_pool, control_planes, worker, short, find_node)
    except (TalosError, NotReady, KubernetesError) as error:
        reason = error.seen if isinstance(error, NotReady) else error.message
        warn(report, f"{label(worker)}: has no Node: {reason}; {kubelet.registration_hint(worker)}")
    else:
        report(progress.activity(worker, "has a Node again"))
