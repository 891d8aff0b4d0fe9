"""Which of Ceph's health checks concern a reboot. A check that is not named here makes a rollout wait.

The codes are from doc/rados/operations/health-checks.rst in Ceph, and from cephx-key-rotation.md in Rook's manual.
"""

from collections.abc import Mapping
from fnmatch import fnmatchcase

_UNRELATED = (
    # Rook's default key type for CSI keeps three of these raised permanently.
    "AUTH_*",
    # Settings and versions
    *("DAEMON_OLD_VERSION", "DASHBOARD_DEBUG", "MON_MSGR2_NOT_ENABLED", "OLD_CRUSH_*", "OSD_FILESTORE"),
    *("OSD_NO_DOWN_OUT_INTERVAL", "OSD_ORPHAN", "OSD_UPGRADE_FINISHED", "POOL_APP_NOT_ENABLED", "TELEMETRY_CHANGED"),
    *("BLUESTORE_LEGACY_STATFS", "BLUESTORE_NO_PER_*", "MGR_MODULE_*"),
    # The sizes of pools and placement groups
    *("*TOO_FEW_PGS", "*TOO_MANY_PGS", "MANY_OBJECTS_PER_PG", "POOL_PG_NUM_NOT_POWER_OF_TWO", "SMALLER_PGP_NUM"),
    *("POOL_*TARGET_SIZE_*", "LARGE_OMAP_OBJECTS"),
    # Space that is running low, and quotas
    *("*_NEARFULL", "*_NEAR_FULL", "POOL_FULL", "MON_DISK_LOW", "MON_DISK_BIG", "BLUEFS_SPILLOVER"),
    # Past events and overdue housekeeping. A daemon that is down has a check of its own.
    *("RECENT_*CRASH", "BLUESTORE_SLOW_OP_ALERT", "BLUESTORE_SPURIOUS_READ_ERRORS", "OSD_TOO_MANY_REPAIRS"),
    *("BLUESTORE_*FRAGMENTATION", "DEVICE_HEALTH", "PG_NOT_*SCRUBBED", "PG_SLOW_SNAP_TRIMMING"),
)
_FLAGS = "OSDMAP_FLAGS"
_UNRELATED_FLAGS = frozenset({"noout", "norebalance", "noscrub", "nodeep-scrub", "notieragent"})
"""The flags that neither hide an OSD's outage nor hold up its recovery."""
_REMEDIES = {
    "MON_DISK_CRIT": "free space on the disk of that monitor",
    "OSD_FULL": "add OSDs or delete data",
    "OSD_SCRUB_ERRORS": "repair the inconsistent placement groups with `ceph pg repair`",
    "POOL_NO_REDUNDANCY": "raise the size of each pool that has one replica",
    "TOO_FEW_OSDS": "add OSDs, or lower the sizes of the pools and osd_pool_default_size",
    _FLAGS: "clear the flags with `ceph osd unset`",
}
"""The checks that put data at risk during a reboot, and that Ceph does not clear by itself."""


def find_related(details: Mapping[str, Mapping[str, str]]) -> list[str]:
    """Return the codes in a CephCluster's ``status.ceph.details`` that concern a reboot."""
    return sorted(code for code, check in details.items() if not _is_unrelated(code, check.get("message", "")))


def _is_unrelated(code: str, message: str) -> bool:
    if code == _FLAGS:  # The message is, for example, "noout,noscrub flag(s) set".
        return _UNRELATED_FLAGS.issuperset(message.partition(" ")[0].split(","))
    return any(fnmatchcase(code, pattern) for pattern in _UNRELATED)


def describe_remedy(codes: list[str]) -> str:
    """Return what a person has to do about these checks, or an empty string if Ceph may clear them all."""
    remedies = [_REMEDIES[code] for code in codes if code in _REMEDIES]
    if not remedies:
        return ""
    # Rook lists a muted check like any other, so only HEALTH_OK shows that the user has accepted it.
    return f"{', and '.join(remedies)}, or accept the risk with `ceph health mute` until Ceph reports HEALTH_OK"
