"""An OpenStack project, with what a stack wants there and what it already has."""

import asyncio
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Any

from talos_stacks.clients.openstack import Session
from talos_stacks.platforms.checks import Access
from talos_stacks.topology import OpenStackNode, OpenStackSettings, Topology
from talos_stacks.topology.platforms.openstack.settings import BootVolume, DataVolume


class Project:
    """A project that ``session`` is logged in to. Methods raise CloudError."""

    def __init__(
        self, session: Session, project_id: str, topology: Topology, settings: OpenStackSettings, access: Access
    ) -> None:
        self.session, self.id, self.topology, self.settings = session, project_id, topology, settings
        self._access, self._servers = access, access.deployed("openstack", "Instance")
        self.cilium = access.cilium
        self.nodes = [node for node in topology.nodes if isinstance(node, OpenStackNode)]
        self.new_nodes = [node for node in self.nodes if node.name not in self._servers and not node.adopt]

    def deployed(self, kind: str) -> Mapping[str, Mapping[str, Any]]:
        """Return the outputs of the stack's resources of one kind, by name."""
        return self._access.deployed("openstack", kind)

    def flavor_of(self, node: OpenStackNode) -> str | None:
        """Return the flavor of a node's server in the state."""
        return self._servers.get(node.name, {}).get("flavorName")

    async def flavors(self) -> dict[str, Any]:
        """Return the flavors by name."""
        return await self._flavors

    def new_volumes(self) -> Iterator[tuple[int, BootVolume | DataVolume]]:
        """Yield the volumes that the next update creates or grows, each after its current size."""
        yield from ((0, boot) for node in self.new_nodes if (boot := self.settings.boot_volume_of(node)))
        deployed = self.deployed("Volume")
        for node in self.nodes:
            for name, volume in node.kept_volumes.items():
                current = int(deployed.get(f"{node.name}-{name}", {}).get("size", 0))
                if not volume.adopt and volume.size > current:
                    yield current, volume

    @cached_property
    def _flavors(self) -> asyncio.Future[dict[str, Any]]:
        return asyncio.ensure_future(self.session.flavors())
