"""Say how to go back after an upgrade that has left a node unready.

etcd raises its cluster version once every member runs the new minor version, and an older etcd then aborts at startup
(decideClusterVersion in etcdserver/version/monitor.go, MustDetectDowngrade in downgrade.go; etcd v3.6).
"""

import asyncio
from collections.abc import Iterable

from talos_stacks.clients.talos import TalosError
from talos_stacks.clients.talos.models import EtcdStatus
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation
from talos_stacks.releases.compatibility import ETCD
from talos_stacks.releases.versions import Contract, parse_tag

_CAUSE = "if the new version is the cause"
_KEEP = (
    f"{_CAUSE}, do not boot the old one: no member is seen to run its etcd, which cannot start once all members have"
    " run a newer one; repair the node on the new version, downgrade etcd first, or restore a snapshot from before the"
    " upgrade (docs/how-to/upgrade.md#roll-back-talos)"
)


async def find_rollback_hint(release: TalosInstallation, previous: str, client_pool: ClientPool) -> str:
    """Return the hint for a node that ran the Talos version ``previous``, which is empty if it is unknown."""
    if not release.is_control_plane:
        return _describe_rollback(release)
    statuses = await asyncio.gather(*(_read_status(client_pool, node) for node in release.control_planes))
    if can_start_old_etcd(previous, release.version, filter(None, statuses)):
        return _describe_rollback(release)
    return _KEEP


def _describe_rollback(release: TalosInstallation) -> str:
    """Name the node, as talosctl would otherwise reboot the default nodes of the user's talosconfig."""
    condition = " while the other control planes are up" if release.is_control_plane else ""
    return (
        f"{_CAUSE}, run `talosctl -n {release.machine.address} rollback`{condition}; then set another version in the"
        " stack file, and run `talos-stacks up`"
    )


def can_start_old_etcd(previous: str, target: str, statuses: Iterable[EtcdStatus]) -> bool:
    """Return whether the etcd of the previous Talos version is known to accept the cluster.

    An unknown previous version counts as the minor version before the target.
    """
    new = _minor(target)
    if new is None:
        return False
    old = _minor(previous) or Contract(new.major, new.minor - 1)
    if old == new:
        return True
    if old not in ETCD:
        return False
    if ETCD[old] == ETCD.get(new):
        return True
    for status in statuses:
        # The storage version follows the cluster version. It stays old if one member's new etcd has never started.
        for version in map(_minor, (status.version, status.storage_version)):
            if version is not None and version <= ETCD[old]:
                return True
    return False


def _minor(text: str) -> Contract | None:
    version = parse_tag(text)
    return version.contract if version else None


async def _read_status(client_pool: ClientPool, node: Addressable) -> EtcdStatus | None:
    try:
        return await (await client_pool.client(node)).etcd_status()
    except TalosError:
        return None
