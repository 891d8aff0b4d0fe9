"""etcd maintenance: member status, alarms and defragmentation."""

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.models import EtcdAlarm, EtcdStatus
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.conditions import ETCD, etcd_voter
from talos_stacks.lifecycle.health.etcd_alarms import NOSPACE, WHOLE_CLUSTER, alarms_in
from talos_stacks.lifecycle.health.members import EtcdCluster, MemberState, NodeView
from talos_stacks.lifecycle.health.polling import WaitOptions, wait
from talos_stacks.lifecycle.health.quorum import MemberOperation


@dataclass(frozen=True)
class EtcdReport:
    """The etcd members, each member's status by node name, and the active alarms (None if no member reports them)."""

    etcd: EtcdCluster
    statuses: Mapping[str, EtcdStatus]
    alarms: tuple[EtcdAlarm, ...] | None

    def alarms_of(self, member: int) -> list[str]:
        return [alarm.kind for alarm in self.alarms or () if alarm.member_id == member]

    @property
    def damage(self) -> list[EtcdAlarm]:
        """The alarms that report damaged data in the current members."""
        return [alarm for alarm in self.alarms or () if alarm.kind != NOSPACE and self.owner_of(alarm)]

    def owner_of(self, alarm: EtcdAlarm) -> str:
        """Return the name of the member with an alarm, or "" if that member has left."""
        if alarm.member_id == WHOLE_CLUSTER or not self.etcd.members:
            return "etcd"
        return next((member.name for member in self.etcd.members if member.info.id == alarm.member_id), "")

    def describe(self, alarm: EtcdAlarm) -> str:
        owner = self.owner_of(alarm)
        problem = f"{owner or 'a former member'} has a {alarm.kind} alarm"
        if alarm.kind == NOSPACE:
            return (
                f"{problem}, so etcd rejects writes; run `talos-stacks etcd defragment --disarm`, or raise the quota"
                " (docs/how-to/etcd.md#raise-the-quota)"
            )
        if not owner:
            return f"{problem}, so etcd rejects writes; run `talos-stacks etcd disarm`"
        has_intact_peers = alarm.member_id != WHOLE_CLUSTER and len(self.damage) == 1 and len(self.etcd.voters) > 1
        repair = f"rejoin {owner}" if has_intact_peers else "restore SNAPSHOT"
        return f"{problem}: its data is damaged; run `talos-stacks etcd {repair}`"

    def role_of(self, state: MemberState) -> str:
        if state.info.is_learner:
            return "learner"
        return "leader" if state.info.id == self.leader else "voter"

    def role_on(self, name: str) -> str | None:
        """Return the role that the member on a control plane reports for itself, or None if it does not answer."""
        status = self.statuses.get(name)
        if status is None:
            return None
        return "learner" if status.is_learner else "leader" if status.leader == status.member_id else "voter"

    @property
    def leader(self) -> int:
        """The leader's member ID, or 0 if no member reports a leader."""
        return next((status.leader for status in self.statuses.values() if status.leader), 0)


async def collect_report(client_pool: ClientPool, control_planes: Sequence[Addressable]) -> EtcdReport:
    """Query every control plane. The state of one that does not respond is unknown."""
    cluster = EtcdCluster.of(await etcd.views(client_pool, control_planes))
    statuses = {view.name: view.status for view in cluster.views if view.status}
    alarms = await _alarms(client_pool, serving_members(cluster))
    if alarms is None and cluster.has_quorum:  # Each status has the alarms too, and they are current with a leader.
        alarms = tuple(dict.fromkeys(alarm for status in statuses.values() for alarm in alarms_in(status)))
    return EtcdReport(cluster, statuses, alarms)


def serving_members(cluster: EtcdCluster) -> list[NodeView]:
    return [view for view in cluster.views if view.has_talos and view.status and not etcd.member_problem(view.status)]


async def _alarms(client_pool: ClientPool, views: Sequence[NodeView]) -> tuple[EtcdAlarm, ...] | None:
    """Return the alarms of all members from the first voter that has a leader; without one, the call would hang."""
    for view in views:
        with contextlib.suppress(TalosError):
            return await (await client_pool.client(view)).etcd_alarms()
    return None


async def defragment(
    machine: Addressable,
    control_planes: Sequence[Addressable],
    credentials: Credentials,
    *,
    wait_options: WaitOptions,
    accept_loss: bool,
    is_full: bool = False,
) -> tuple[int, int]:
    """Defragment one etcd member, and return its database size in bytes before and after.

    The member serves no requests meanwhile, so the quorum check must pass first, unless the database ``is_full`` and
    rejects writes anyway. Returns once the member is healthy again. Raises NotReady and TalosError.
    """
    if not is_full:
        await etcd.wait_for_quorum_check(
            MemberOperation.GOES_DOWN,
            machine,
            control_planes,
            credentials,
            wait_options=wait_options,
            accept_loss=accept_loss,
        )
    async with wait_options.client_pool(credentials) as client_pool:
        client = await client_pool.client(machine)
        before = (await client.etcd_status()).db_size
        await client.etcd_defragment(timeout=wait_options.timeout)
    peers = [node for node in control_planes if node.name != machine.name]
    await wait([(machine, [ETCD, etcd_voter(peers)])], credentials, wait_options=wait_options)
    async with wait_options.client_pool(credentials) as client_pool:
        return before, (await (await client_pool.client(machine)).etcd_status()).db_size
