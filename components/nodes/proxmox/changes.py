"""The rules for changes to a deployed stack."""

from collections.abc import Iterator, Sequence

from talos_stacks.findings import Finding
from talos_stacks.pulumi_state import Resource, StateIndex
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms.proxmox.rules import check_pool_name

from . import positions
from .provider import settings_of


def check_changes(topology: Topology, state: Sequence[Resource]) -> Iterator[Finding]:
    """Yield an error for each change that the VMs cannot take, and for a pool that cannot be created."""
    yield from positions.check_changes(topology, state)
    pool = settings_of(topology).pool_of(topology.name)
    if not any(resource.id == pool for resource in StateIndex(state).recorded("PoolLegacy").values()):
        yield from check_pool_name(topology)
