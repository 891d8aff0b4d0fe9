"""Role-based access rules of the Talos API. Source: Talos's pkg/system/services/machined.go."""

from collections.abc import Iterable, Mapping

ADMIN, OPERATOR, READER = "os:admin", "os:operator", "os:reader"
ETCD_BACKUP, IMPERSONATOR = "os:etcd:backup", "os:impersonator"
ROLE_METADATA = "talos-role"
KNOWN_ROLES = frozenset({ADMIN, OPERATOR, READER, ETCD_BACKUP, IMPERSONATOR})

_READ = frozenset({ADMIN, OPERATOR, READER})
_OPERATE = frozenset({ADMIN, OPERATOR})
_ADMINISTER = frozenset({ADMIN})

_MACHINE: Mapping[str, frozenset[str]] = {
    **dict.fromkeys(("Version", "Hostname", "Memory", "ServiceList", "Events", "Containers", "Logs", "List"), _READ),
    **dict.fromkeys(("Dmesg", "ImageList"), _READ),
    **dict.fromkeys(("EtcdMemberList", "EtcdStatus", "EtcdAlarmList"), _READ | {ETCD_BACKUP}),
    **dict.fromkeys(("Reboot", "Shutdown", "ServiceRestart"), _OPERATE),
    **dict.fromkeys(("ImagePull", "EtcdAlarmDisarm", "EtcdDefragment"), _OPERATE),
    "EtcdSnapshot": _OPERATE | {ETCD_BACKUP},
    "ApplyConfiguration": frozenset({ADMIN, READER}),  # the handler allows readers only in maintenance mode
}

_RULES: Mapping[str, frozenset[str]] = {
    **{f"/machine.MachineService/{name}": roles for name, roles in _MACHINE.items()},
    "/machine.ImageService/Pull": _OPERATE,
    "/machine.ImageService/List": _READ,
    "/storage.StorageService/Disks": _READ,
    "/storage.StorageService/BlockDeviceWipe": frozenset({ADMIN, READER}),  # readers only in maintenance mode
    "/cluster.ClusterService/HealthCheck": _READ,
    **dict.fromkeys(("/cosi.resource.State/Get", "/cosi.resource.State/List", "/cosi.resource.State/Watch"), _READ),
}


def can_call(method: str, roles: Iterable[str]) -> bool:
    """Return whether any of ``roles`` may call ``method``, a full path. A method without a rule requires os:admin."""
    return bool(_RULES.get(method, _ADMINISTER) & set(roles))
