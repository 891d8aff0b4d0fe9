"""A simulated discovery service, which lists the members of a cluster, including those that recently went away."""

import ipaddress
from collections.abc import Iterator
from dataclasses import dataclass

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.machine.views import NodeView

_TTL = 1800.0  # simulated seconds for which a machine stays listed after its last update


@dataclass(frozen=True)
class Affiliate:
    """The last update from a machine. ``updated`` is its time in simulated seconds."""

    uuid: str
    hostname: str
    address: ipaddress.IPv4Address | ipaddress.IPv6Address
    role: str
    version: str
    updated: float


class Discovery:
    """The affiliates of each cluster. Only a reset removes one before its TTL expires."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._affiliates: dict[tuple[str, str], Affiliate] = {}

    def refresh(self, node: NodeView) -> None:
        """Store an update from a running machine."""
        hardware, settings = node.hardware, node.settings
        self._affiliates[(settings.cluster_key, hardware.uuid)] = Affiliate(
            hardware.uuid,
            node.hostname,
            ipaddress.ip_address(node.address),
            settings.role,
            node.entry.version,
            self._clock.now(),
        )

    def remove(self, uuid: str) -> None:
        """Remove a machine that is leaving its cluster."""
        self._affiliates = {key: affiliate for key, affiliate in self._affiliates.items() if affiliate.uuid != uuid}

    def members(self, cluster: str) -> Iterator[Affiliate]:
        """Yield the affiliates of a cluster that have not expired."""
        for (key, _), affiliate in sorted(self._affiliates.items()):
            if key == cluster and self._clock.now() - affiliate.updated < _TTL:
                yield affiliate
