"""The rules for what a VM needs from Proxmox VE, as functions of what `doctor` or the program has read there."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from talos_stacks.findings import Finding, Path
from talos_stacks.platforms.checks import choose_from
from talos_stacks.state import StateIndex
from talos_stacks.topology import ProxmoxNode, ProxmoxSettings, Topology
from talos_stacks.topology.platforms.proxmox.settings import key_of

_TYPES_WITHOUT = {
    "import": {"iscsi", "iscsidirect", "lvm", "lvmthin", "pbs", "rbd", "zfs", "zfspool"},
    "images": {"cephfs", "esxi", "pbs"},
}
"""The storage types that cannot hold a content type. ``pvesm set`` accepts it for them, and drops it."""

Names = Mapping[Path, str]
"""Names of datastores, bridges or PCI mappings, by the stack file key that has each."""


@dataclass(frozen=True)
class Datastore:
    """A datastore on one host."""

    type: str
    content_types: Collection[str]
    is_active: bool

    def can_hold(self, content_type: str) -> bool:
        return self.is_active and content_type in self.content_types


@dataclass(frozen=True)
class IdOwner:
    """The VM or container that has an ID. They share the IDs of the whole Proxmox cluster."""

    name: str
    host: str
    tags: Collection[str]


def datastores_of(topology: Topology, settings: ProxmoxSettings, node: ProxmoxNode) -> Names:
    location = topology.place_of(node)
    names = {(*location, "datastore") if node.datastore else ("platform", "datastore"): settings.datastore_of(node)}
    for name, disk in node.extra_disks.items():
        if disk.datastore:
            names[(*location, *key_of(name), "datastore")] = disk.datastore
    return names


def bridges_of(topology: Topology, settings: ProxmoxSettings, node: ProxmoxNode) -> Names:
    location = topology.place_of(node)
    names = {(*location, "bridge") if node.bridge else ("platform", "bridge"): settings.bridge_of(node)}
    for index, device in enumerate(node.network_devices):
        if device.bridge:
            names[(*location, "networkDevices", index, "bridge")] = device.bridge
    return names


def mappings_of(topology: Topology, node: ProxmoxNode) -> Names:
    return {(*topology.place_of(node), "pci", index, "mapping"): pci.mapping for index, pci in enumerate(node.pci)}


def check_datastores(
    wanted: Names, host: str, datastores: Mapping[str, Datastore], *, content_type: str, content: str
) -> Iterator[Finding]:
    """Report the datastores that cannot hold a content type. ``content`` describes what would be written."""
    usable = [name for name, store in datastores.items() if store.can_hold(content_type)]
    for path, name in wanted.items():
        if name not in usable:
            hint = f"{_datastore_hint(name, datastores.get(name), content_type)}, or use another datastore or host"
            yield Finding.at(path, name, f"cannot hold {content} on {host}", f"{hint}; {choose_from(name, usable)}")


def _datastore_hint(name: str, store: Datastore | None, content_type: str) -> str:
    if store is None:
        return f"the token sees no such datastore there, so grant Datastore.Audit on /storage/{name} if it exists"
    if content_type in store.content_types:
        return "it is not active there, so see `pvesm status`"
    if store.type in _TYPES_WITHOUT[content_type]:
        return f"a datastore of type {store.type} never allows the content type {content_type}, so add one that does"
    allowed = ",".join([*store.content_types, content_type])
    return f"allow the content type {content_type} with `pvesm set {name} --content {allowed}`"


def check_bridges(wanted: Names, host: str, bridges: Collection[str]) -> Iterator[Finding]:
    """Report the bridges and SDN VNets that a host lacks. It lists only those that the token has a privilege for."""
    for path, name in wanted.items():
        if name not in bridges:
            hint = f"create it, grant SDN.Use on it, or use another bridge or host; {choose_from(name, bridges)}"
            yield Finding.at(path, name, f"is not a bridge on {host}", hint)


def check_mappings(wanted: Names, host: str, mappings: Mapping[str, Collection[str]]) -> Iterator[Finding]:
    """Report the PCI mappings without a device on a host. ``mappings`` has the hosts of each one."""
    usable = [name for name, hosts in mappings.items() if host in hosts]
    for path, name in wanted.items():
        if name not in usable:
            fix = "add a device to it" if name in mappings else "the token sees no such mapping, so create it"
            hint = f"{fix} in Datacenter > Resource Mappings, or use another host; {choose_from(name, usable)}"
            yield Finding.at(path, name, f"is not a PCI mapping with a device on {host}", hint)


def needs_free_id(node: ProxmoxNode, state: StateIndex) -> bool:
    vm = state.existing("VmLegacy").get(node.name)
    vm_id = int(vm.outputs.get("vmId") or 0) if vm else None
    return vm_id != node.desired_vm_id(vm_id)


def taken_id(topology: Topology, node: ProxmoxNode, owner: IdOwner | None, state: StateIndex) -> Finding:
    """Return the error for a new VM whose ID is taken. ``owner`` is None if the token cannot see that guest."""
    path = (*topology.place_of(node), "vmId")
    message = f"already exists as {owner.name} on {owner.host}" if owner else "already exists"
    vm = state.existing("VmLegacy").get(node.name)
    if owner is None or owner.name != node.name:
        hint = "set a free vmId; an ID that this stack gives up is free in the next update"
    elif vm and vm.outputs:  # The stack file may be older than a rebuild.
        keeping = keeping_hint(node.name, vm.outputs["nodeName"], int(vm.outputs["vmId"]))
        hint = f"{keeping}; to replace it, set a free vmId"
    elif not state.outputs("PoolLegacy") or topology.name.lower() not in map(str.lower, owner.tags):
        # No update creates a VM before the state has the pool.
        hint = (
            "that VM may be in use, so keep it; for another cluster, set a free vmId, and if this stack has lost"
            " its state, see docs/how-to/state.md#the-state-is-lost"
        )
    else:
        hint = (
            "if an interrupted update left that VM, run `talos-stacks recover`; if it stays, and its console shows no"
            f" configured node, delete it with its disks on {owner.host}: `{removal_command(node.vm_id)}`;"
            " otherwise, use a free vmId"
        )
    return Finding.at(path, node.vm_id, message, hint)


def keeping_hint(node: str, host: str, vm_id: int) -> str:
    """Return the hint for a stack file that would replace a node's VM, perhaps by mistake."""
    return f"to keep the VM that {node} has, set `host: {host}` and `vmId: {vm_id}`"


def removal_command(vm_id: int) -> str:
    return f"qm stop {vm_id}; qm destroy {vm_id} --purge"
