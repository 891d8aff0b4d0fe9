"""What a config or a version breaks on each machine that runs it."""

import re
from dataclasses import dataclass, field

_INSTALLATION = re.compile(r"v1\.|[0-9a-f]{64}$")


@dataclass
class Defects:
    """``cluster.defects``. Each set has Talos versions, schematic IDs, and texts that an active config may contain.

    Attributes:
        boot: The machine stays in the booting stage, and starts neither etcd nor the kubelet.
        kubelet: The kubelet exits at each start, so its Lease and its pods' status stand still.
        api_server: The API server fails every request, although Talos reports the machine as ready.
        etcd: etcd exits at each start. Only texts of the config count.
        registry: Every pull is rejected.
        only: The names of the machines on which these causes have an effect. If it is empty, they have one on all.
    """

    boot: set[str] = field(default_factory=set)
    kubelet: set[str] = field(default_factory=set)
    api_server: set[str] = field(default_factory=set)
    etcd: set[str] = field(default_factory=set)
    registry: set[str] = field(default_factory=set)
    only: set[str] = field(default_factory=set)


def is_affected(machine, causes):
    """A config names its installer too, so a version counts only once the machine runs it."""
    if machine.name not in (machine.cluster.defects.only or {machine.name}):
        return False
    return any(
        cause in (machine.version, machine.schematic) if _INSTALLATION.match(cause) else cause in machine.config
        for cause in causes
    )
