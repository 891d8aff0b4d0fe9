"""etcd's alarms. While any is active, etcd keeps its leader and serves reads, but Kubernetes cannot write.

An alarm is stored in the database. It therefore outlasts a reboot, the removal of its member, and a restore.
"""

import contextlib
import re
from collections.abc import Sequence

from talos_stacks.clients.talos import Client, TalosError
from talos_stacks.clients.talos.models import EtcdAlarm, EtcdStatus
from talos_stacks.clients.talos.pool import Addressable, ClientPool, has_talos

NOSPACE, CORRUPT = "NOSPACE", "CORRUPT"
WHOLE_CLUSTER = 0
"""The member ID of a CORRUPT alarm if no majority of the members has the same data (etcdserver/corrupt.go)."""
_ALARM = re.compile(r"(?:memberID:\s*(\d+)\s+)?alarm:\s*(\w+)")


def alarms_in(status: EtcdStatus) -> list[EtcdAlarm]:
    """Return the alarms of all members, which each member lists among its errors, also without a leader."""
    matches = filter(None, map(_ALARM.search, status.errors))
    return [EtcdAlarm(int(match[1] or WHOLE_CLUSTER), match[2]) for match in matches]


async def active_alarms(client_pool: ClientPool, control_planes: Sequence[Addressable]) -> list[EtcdAlarm]:
    """Return the alarms according to the first member that answers, or none if no member does."""
    for node in filter(has_talos, control_planes):
        with contextlib.suppress(TalosError):
            return alarms_in(await (await client_pool.client(node)).etcd_status())
    return []


async def clear_obsolete_alarms(client: Client) -> list[str]:
    """Clear the alarms if one belongs to a former member, and return their kinds. Raises TalosError.

    Talos can only clear all alarms, so any other CORRUPT alarm prevents that. etcd raises NOSPACE again if it applies.
    """
    alarms = await client.etcd_alarms()
    if not alarms:
        return []
    members = {WHOLE_CLUSTER, *(member.id for member in await client.etcd_members(local=True))}
    current = [alarm.kind for alarm in alarms if alarm.member_id in members]
    if len(current) == len(alarms) or CORRUPT in current:
        return []
    await client.etcd_disarm()
    return sorted({alarm.kind for alarm in alarms})
