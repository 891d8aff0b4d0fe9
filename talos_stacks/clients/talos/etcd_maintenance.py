"""etcd maintenance: member status, alarms and defragmentation."""

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from talos_stacks.clients.talos import etcd
from talos_stacks.clients.talos.conditions import ETCD, votes
from talos_stacks.clients.talos.credentials import Credentials
from talos_stacks.clients.talos.errors import TalosError
from talos_stacks.clients.talos.members import Etcd, Seat, View
from talos_stacks.clients.talos.models import EtcdAlarm, EtcdStatus
from talos_stacks.clients.talos.polling import Patience, wait
from talos_stacks.clients.talos.pool import Fleet, Machine
from talos_stacks.clients.talos.quorum import Step


@dataclass(frozen=True)
class Upkeep:
    """The etcd members, each member's status by node name, and the active alarms (None if no member reports them)."""

    etcd: Etcd
    statuses: Mapping[str, EtcdStatus]
    alarms: tuple[EtcdAlarm, ...] | None

    def alarms_of(self, member: int) -> list[str]:
        """Return the alarms of one member."""
        return [alarm.kind for alarm in self.alarms or () if alarm.member_id == member]

    def role_of(self, state: Seat) -> str:
        """Return leader, voter or learner."""
        if state.member.is_learner:
            return "learner"
        return "leader" if state.member.id == self.leader else "voter"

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


async def look(fleet: Fleet, control_planes: Sequence[Machine]) -> Upkeep:
    """Query every control plane. The state of one that does not respond is unknown."""
    cluster = Etcd.of(await etcd.views(fleet, control_planes))
    statuses = {view.name: view.status for view in cluster.views if view.status}
    return Upkeep(cluster, statuses, await _alarms(fleet, [view for view in cluster.views if view.has_talos]))


async def _alarms(fleet: Fleet, views: Sequence[View]) -> tuple[EtcdAlarm, ...] | None:
    """Return the alarms of all members from the first voter that has a leader; without one, the call would hang."""
    for view in views:
        if view.status and not etcd.member_problem(view.status):
            with contextlib.suppress(TalosError):
                return await (await fleet.client(view)).etcd_alarms()
    return None


async def defragment(
    machine: Machine,
    control_planes: Sequence[Machine],
    credentials: Credentials,
    *,
    patience: Patience,
    accept_loss: bool,
) -> tuple[int, int]:
    """Defragment one etcd member, and return its database size in bytes before and after.

    The member serves no requests meanwhile, so the quorum check must pass first. Returns once the member is healthy
    again. Raises NotReady and TalosError.
    """
    await etcd.wait_until_it_may(
        Step.GOES_DOWN, machine, control_planes, credentials, patience=patience, accept_loss=accept_loss
    )
    async with patience.fleet(credentials) as fleet:
        client = await fleet.client(machine)
        before = (await client.etcd_status()).db_size
        await client.etcd_defragment(timeout=patience.timeout)
    peers = [node for node in control_planes if node.name != machine.name]
    await wait([(machine, [ETCD, votes(peers)])], credentials, patience=patience)
    async with patience.fleet(credentials) as fleet:
        return before, (await (await fleet.client(machine)).etcd_status()).db_size
