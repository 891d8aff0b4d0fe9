"""PCI devices that were passed through by their address. Only root may change one, so a VM keeps them."""

import re
from collections.abc import Mapping

from talos_stacks.topology import ProxmoxNode, Topology

from .deployed import DeployedVm
from .provider import vm_of
from .queries import Queries


async def find_raw_pci(topology: Topology, vms: Mapping[str, DeployedVm], queries: Queries) -> set[str]:
    """Return the nodes without `pci` whose VM has such devices, and none with a resource mapping."""
    names = set()
    for node in map(vm_of, topology.nodes):
        if node.pci or node.hold:
            continue
        if vm := vms.get(node.name):
            is_mapped = [bool(device.get("mapping")) for device in vm.devices("hostpcis")]
        else:
            is_mapped = await _query(node, queries) if node.adopt else []
        if is_mapped and not any(is_mapped):
            names.add(node.name)
    return names


async def _query(node: ProxmoxNode, queries: Queries) -> list[bool]:
    """Return whether each PCI device of a VM to import has a mapping."""
    vm = (await queries.observations.first(node.vm_id)).vm
    config = vm.next_config if vm else {}
    return ["mapping=" in value for key, value in config.items() if re.fullmatch(r"hostpci\d+", key)]
