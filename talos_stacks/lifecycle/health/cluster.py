"""The health of several nodes: their status, and the gates for the whole cluster or its control planes."""

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from cryptography import x509

from talos_stacks.clients.talos import Client, Code, Credentials, NotReady, TalosError
from talos_stacks.clients.talos.models import MachineStatus, Stage
from talos_stacks.clients.talos.pool import Addressable, ClientPool, has_talos
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.conditions import (
    API_RESPONDS,
    ETCD,
    KUBELET,
    STATIC_PODS,
    TIME,
    WORKER,
    Condition,
    control_plane,
    control_plane_checks,
    first_unmet,
    in_maintenance,
)
from talos_stacks.lifecycle.health.installation import failed_installer_pull, unattended_installation
from talos_stacks.lifecycle.health.members import EtcdCluster, MemberState, Reason, describe_unknown_member
from talos_stacks.lifecycle.health.polling import QUICK_PROBE, WaitOptions, all_of, poll_until, wait
from talos_stacks.lifecycle.health.pull_retry import retrying_pulls
from talos_stacks.lifecycle.health.pulling import FailedPull, failed_pulls
from talos_stacks.lifecycle.health.unmet import Unmet


async def wait_for_healthy_cluster(
    control_planes: Sequence[Addressable],
    workers: Sequence[Addressable],
    credentials: Credentials,
    *,
    wait_options: WaitOptions,
    leaving: Sequence[Addressable] = (),
) -> None:
    """Wait until all nodes are healthy, then until the etcd members are exactly the control planes and all vote.

    Nodes in ``leaving`` may still be members. Raises CredentialsError, or one NotReady that names every unready node.
    """
    checks = [*control_plane_checks(control_planes), *((worker, WORKER) for worker in workers)]
    retrying = [(node, retrying_pulls(conditions, wait_options)) for node, conditions in checks]
    await wait(retrying, credentials, wait_options=wait_options)
    await wait(
        [(control_planes[0], [_members_are((*control_planes, *leaving))])], credentials, wait_options=wait_options
    )


async def wait_for_other_control_planes(
    machine: Addressable,
    control_planes: Sequence[Addressable],
    credentials: Credentials,
    *,
    wait_options: WaitOptions,
    leaving: Sequence[Addressable] = (),
) -> None:
    """Wait until every other control plane that is an etcd member is healthy. Raises NotReady.

    A member that is neither a control plane of the stack nor in ``leaving`` blocks, because it counts toward quorum.
    """
    async with wait_options.client_pool(credentials) as client_pool:
        others, cluster = await _other_members(machine, control_planes, leaving, client_pool, wait_options)
        settled = all(map(_is_healthy_voter, cluster.members)) and not any(cluster.member_list_problems())
        if settled and not any(await all_of(first_unmet(client_pool, node, control_plane()) for node in others)):
            return  # the lists agree, so there is no need to ask every member about every other
        await wait(control_plane_checks(others), credentials, wait_options=wait_options.with_pool(client_pool))


async def wait_to_join(
    machine: Addressable, control_planes: Sequence[Addressable], credentials: Credentials, *, wait_options: WaitOptions
) -> None:
    """Wait until every etcd member is up and voting, so that another may join. Raises NotReady.

    A joining member raises the quorum before it can vote, and etcd accepts only one learner at a time.
    """

    async def probe() -> Unmet | None:
        cluster = EtcdCluster.of(await etcd.views(client_pool, control_planes))
        others = [member for member in cluster.members if member.name != machine.name]
        reasons = [
            *cluster.member_list_problems(),
            *(_join_blocker(member, cluster) for member in others if not _is_healthy_voter(member)),
        ]
        return _unmet("all etcd members to be up and voting before another joins", reasons)

    async with wait_options.client_pool(credentials) as client_pool:
        await poll_until(machine, probe, wait_options)


def _is_healthy_voter(member: MemberState) -> bool:
    return member.up is True and not member.info.is_learner


def _join_blocker(member: MemberState, cluster: EtcdCluster) -> Reason:
    if member.view and not member.view.in_file and not member.view.has_talos:
        return describe_unknown_member(member, cluster)
    if member.up is True:
        return Reason(f"{member.name} is still a learner", "wait until it is promoted")
    detail = f": {member.view.problem}" if member.view and member.view.problem else ""
    hint = "bring the node back"
    if member.view and member.view.responds:
        hint = member.view.hint or hint
    else:
        hint += f", or, if it is permanently lost, {_describe_removal(member, cluster)}"
    return Reason(f"{member.name} is not up{detail}", hint)


def _describe_removal(member: MemberState, cluster: EtcdCluster) -> str:
    """Say how to remove a member. Only kubeadm machines have etcdctl."""
    for view in cluster.control_planes:
        if view.up and view.has_talos:
            return f"run `talosctl -n {view.address} etcd remove-member {member.id}`"
    return f"run `etcdctl member remove {member.id}` on another member"


async def wait_for_member(
    machine: Addressable,
    control_planes: Sequence[Addressable],
    credentials: Credentials,
    *,
    wait_options: WaitOptions,
    leaving: Sequence[Addressable] = (),
) -> None:
    """Wait until a control plane is healthy and every remaining member lists it as a voter. Raises NotReady."""
    async with wait_options.client_pool(credentials) as client_pool:
        others, cluster = await _other_members(machine, control_planes, leaving, client_pool, wait_options)
        await etcd.reject_removed_members(client_pool, [machine], cluster.views)
    await wait([(machine, retrying_pulls(control_plane(others), wait_options))], credentials, wait_options=wait_options)


async def _other_members(
    machine: Addressable,
    control_planes: Sequence[Addressable],
    leaving: Sequence[Addressable],
    client_pool: ClientPool,
    wait_options: WaitOptions,
) -> tuple[list[Addressable], EtcdCluster]:
    """Return the other control planes that are etcd members, and etcd as it was observed."""
    others = [node for node in control_planes if node.name != machine.name]

    async def probe() -> EtcdCluster | Unmet:
        cluster = EtcdCluster.of(await etcd.views(client_pool, (*control_planes, *leaving)))
        unknown = [describe_unknown_member(member, cluster) for member in cluster.unknown_members]
        reasons = unknown if cluster.members else [*cluster.doubts()]
        return _unmet("the etcd members to be control planes of the stack", reasons) or cluster

    if not others:
        return [], EtcdCluster.of(())
    cluster = await poll_until(others[0], probe, wait_options)
    joined = {member.view.address for member in cluster.members if member.view and member.view.has_talos}
    return [node for node in others if str(node.address) in joined], cluster


def _unmet(waiting_for: str, reasons: Sequence[Reason]) -> Unmet | None:
    if not reasons:
        return None
    hints = dict.fromkeys(reason.hint for reason in reasons if reason.hint)
    return Unmet("; ".join(reason.message for reason in reasons), "; ".join(hints), waiting_for)


def _members_are(control_planes: Sequence[Addressable]) -> Condition:
    """Return the condition that the etcd members are exactly these control planes, and that all of them vote."""
    name = "the etcd members to be the control planes"

    async def probe(client_pool: ClientPool, _: Addressable) -> Unmet | None:
        cluster = EtcdCluster.of(await etcd.views(client_pool, control_planes))
        missing = [Reason(f"{view.name} is not a voter: {view.problem}", view.hint) for view in cluster.not_voting]
        return _unmet(name, [*cluster.doubts()] or missing)

    return Condition(name, probe)


_PREREQUISITES = (API_RESPONDS, TIME, ETCD, KUBELET, STATIC_PODS)
"""What an API server needs, in the order in which a control plane gets there."""


async def explain_missing_api(
    error: NotReady, client_pool: ClientPool, control_planes: Sequence[Addressable], wait_options: WaitOptions
) -> Unmet:
    """Add the first unmet condition of the control plane that has come furthest, because one API server is enough.

    For a brief wait, the result is final if it is so on every control plane. A longer one may still see the repair.
    """
    plain = Unmet(error.seen, error.hint, error.waiting_for)
    within = min(wait_options.call_timeout, wait_options.timeout / (len(control_planes) + 2))

    async def diagnose(node: Addressable) -> tuple[int, Unmet]:
        try:
            async with asyncio.timeout(within):
                for progress, condition in enumerate(_PREREQUISITES):
                    if unmet := await condition.unmet(client_pool, node):
                        waiting_for = f"{error.waiting_for}, which needs {unmet.waiting_for} on {node.name}"
                        return progress, Unmet(unmet.seen, unmet.hint, waiting_for, final=unmet.final)
        except TimeoutError:
            return 0, plain
        return len(_PREREQUISITES), plain

    results = await asyncio.gather(*map(diagnose, filter(has_talos, control_planes)))
    if not results:
        return plain
    _, furthest = max(results, key=lambda result: result[0])
    is_hopeless = sum(unmet.final for _, unmet in results) == len(control_planes)
    return replace(furthest, final=is_hopeless and wait_options.timeout <= QUICK_PROBE.timeout)


@dataclass(frozen=True)
class NodeReport:
    """The status of a node. A field is None if the node did not report it.

    Attributes:
        unknown: Why the node reported nothing at all.
        time: Whether its clock is synchronized.
        active: The machine config in effect.
        persistent: The machine config on disk, which differs from ``active`` if a change is staged.
        certificate_until: The expiry of the Talos API certificate, which the node renews by itself.
        installation: Why a configured node is not installed.
    """

    unknown: str = ""
    maintenance: bool = False
    version: str | None = None
    schematic: str | None = None
    status: MachineStatus | None = None
    time: bool | None = None
    active: str | None = field(default=None, repr=False)
    persistent: str | None = field(default=None, repr=False)
    certificate_until: datetime | None = None
    installation: str = ""
    failed_pulls: Sequence[FailedPull] = ()


async def query_node(client_pool: ClientPool, machine: Addressable) -> NodeReport:
    """Query one node. Raises CredentialsError."""
    client = await client_pool.client(machine)
    try:
        version = (await client.version()).tag
    except TalosError as error:
        if error.code is not Code.UNAUTHENTICATED:
            return NodeReport(error.message)
        if await in_maintenance(client_pool, machine):
            return await _query_maintenance_mode(await client_pool.anonymous(machine))
        # A certificate error does not name its cause, such as a wrong clock.
        return NodeReport("; ".join(filter(None, (error.message, error.hint))))
    report = NodeReport(version=version, certificate_until=_expiry(client.certificate))
    with contextlib.suppress(TalosError):
        status = await client.machine_status()
        report = replace(report, status=status)
        # A node that is running and ready has a synchronized clock, which saves a call.
        time = (status.stage is Stage.RUNNING and status.ready) or await client.time_synchronised()
        report = replace(report, schematic=await client.schematic(), time=time)
        if status.stage is not Stage.RUNNING and (unmet := await unattended_installation(client)):
            report = replace(report, installation=unmet.seen)
        if report.installation or status.stage is Stage.INSTALLING:
            report = replace(report, failed_pulls=list(filter(None, [await failed_installer_pull(client)])))
        elif not status.ready:
            report = replace(report, failed_pulls=await failed_pulls(client, await client.services()))
    with contextlib.suppress(TalosError):  # Only os:admin may read the machine configs.
        texts = await client.machine_configurations()
        report = replace(
            report, active=texts.get("v1alpha1"), persistent=texts.get("persistent", texts.get("v1alpha1"))
        )
    return report


async def _query_maintenance_mode(client: Client) -> NodeReport:
    report = NodeReport("the node is in maintenance mode and has no machine config", maintenance=True)
    with contextlib.suppress(TalosError):
        report = replace(report, version=(await client.version()).tag, schematic=await client.schematic())
    return report


def _expiry(certificate: bytes | None) -> datetime | None:
    return x509.load_der_x509_certificate(certificate).not_valid_after_utc if certificate else None
