"""Check that the project's quota allows a server again, before a replacement deletes it.

This uses the project's own client. The provider reads Nova's limits with ``tenant_id``, which the default policy allows
only administrators, and has no function for Cinder's usage.
"""

import asyncio
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

import pulumi

from talos_stacks.platforms.openstack.checks import exceeds_quota, server_usage, volume_usage
from talos_stacks.topology import Topology

from .deployed import DeployedResources, DeployedServer
from .provider import open_session


@dataclass(frozen=True)
class _Project:
    flavors: Mapping[str, Any]
    """The flavors by name."""
    quotas: Mapping[str, tuple[int, int]]
    """The limit and the usage of each thing, such as ``cores``. A negative limit means unlimited."""


class QuotaCheck:
    """Compares a server's successor with the quota. What the cloud's policy hides is not checked."""

    def __init__(
        self,
        topology: Topology,
        config: pulumi.Config,
        servers: Collection[DeployedServer],
        resources: DeployedResources,
    ) -> None:
        self._topology, self._config, self._servers, self._resources = topology, config, servers, resources

    async def errors(self, server: DeployedServer) -> list[str]:
        """Describe each quota that is too small, if the rest of the update takes its share first."""
        project = await self._project
        needed, others = _requested(server, project), self._data_volume_growth()
        for other in self._servers:
            if other is not server:
                others += _requested(other, project) - _held(other, project)
        return list(_describe_shortages(server.node.name, needed, _held(server, project), others, project))

    def _data_volume_growth(self) -> Counter[str]:
        growth = Counter[str]()
        for node in (server.node for server in self._servers):
            for name, volume in node.kept_volumes.items():
                size = int(self._resources.value("Volume", f"{node.name}-{name}", "outputs", "size") or 0)
                growth += Counter() if volume.adopt else volume_usage(volume.size) - volume_usage(size)
        return growth

    @cached_property
    def _project(self) -> asyncio.Task[_Project]:
        return asyncio.create_task(self._read_project())

    async def _read_project(self) -> _Project:
        from talos_stacks.clients.openstack import CloudError, quotas  # most previews do not need httpx

        session = await open_session(self._topology, self._config, self._resources.whole_state)
        if not session:
            return _Project({}, {})
        flavors: dict[str, Any] = {}
        limits: dict[str, int] = {}
        try:
            flavors = await session.flavors()
            limits |= await session.limits("compute")
            if any(server.boot_volume for server in self._servers):
                limits |= await session.limits(session.volume_service)
        except (CloudError, LookupError) as error:
            if isinstance(error, CloudError) and not error.is_permanent:
                raise pulumi.RunError(
                    f"no server was changed, because the quota for the new ones is unknown: {error}; run the same"
                    " command again once OpenStack answers"
                ) from None
            pulumi.log.warn(f"could not check the quota for the replaced servers: {error}")
        return _Project(flavors, quotas(limits))


def _describe_shortages(
    name: str, needed: Counter[str], freed: Counter[str], others: Counter[str], project: _Project
) -> Iterator[str]:
    for what, count in needed.items():
        limit, used = project.quotas.get(what, (-1, 0))
        if exceeds_quota(count, limit, used - freed[what] + others[what]):
            also = f", and other changes add {others[what]}" if others[what] else ""
            yield (
                f"{name} cannot be created again within the quota of {what}: it needs {count} and frees {freed[what]},"
                f" but {used} of {limit} are in use{also}; free some, or ask for a larger quota"
            )


def _requested(server: DeployedServer, project: _Project) -> Counter[str]:
    """Return what the server in the stack file counts for. A server that is yet to be imported adds nothing."""
    if server.node.adopt and not server.id:
        return Counter()
    boot_size = server.boot_volume.size if server.boot_volume else 0
    return server_usage(project.flavors.get(server.node.flavor)) + volume_usage(boot_size)


def _held(server: DeployedServer, project: _Project) -> Counter[str]:
    """Return what the existing server counts for. If its flavor is gone, assume that it has the requested size."""
    if not server.exists:
        return Counter()
    flavor = project.flavors.get(server.current_flavor) or project.flavors.get(server.node.flavor)
    return server_usage(flavor) + volume_usage(server.current_boot_volume_size)
