"""The rules for what a VM needs from Proxmox VE, as functions of what `doctor` or the program has read there."""

import asyncio
from collections.abc import AsyncIterator, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from talos_stacks.clients.proxmox import Client
from talos_stacks.findings import Finding, Path, Severity, join_names
from talos_stacks.platforms.checks import choose_from, problem
from talos_stacks.platforms.clients import deployed_proxmox_login, platform_client
from talos_stacks.state import StateIndex, StateResource
from talos_stacks.topology import ProxmoxNode, ProxmoxSettings, Topology
from talos_stacks.topology.platforms.proxmox.settings import key_of

_TYPES_WITHOUT = {
    "import": {"iscsi", "iscsidirect", "lvm", "lvmthin", "pbs", "rbd", "zfs", "zfspool"},
    "images": {"cephfs", "esxi", "pbs"},
}
"""The storage types that cannot hold a content type. ``pvesm set`` accepts it for them, and drops it."""

Names = Mapping[Path, str]
"""Names of datastores, bridges or PCI mappings, by the stack file key that has each."""
_VM = frozenset(
    {"VM.Allocate", "VM.Audit", "VM.PowerMgmt"}
    | {f"VM.Config.{part}" for part in ("CDROM", "Cloudinit", "CPU", "Disk", "HWType", "Memory", "Network", "Options")}
)
_HINT = "add them to the token's role; see docs/how-to/proxmox.md#1-prepare-the-host"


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


async def probe_credential(
    inputs: Mapping[str, Any], resources: Sequence[StateResource], state: StateIndex, *, must_delete: bool
) -> str:
    """Return what the credential of a provider lacks for its resources, as the rest of a sentence, or ""."""
    login = deployed_proxmox_login(inputs, inputs.get("apiToken"))
    if login is None:
        return "does not have the form USER@REALM!NAME=SECRET, without spaces"
    needed = {"VM.Audit", "VM.Allocate", "VM.PowerMgmt"} if must_delete else {"VM.Audit"}
    async with platform_client(login, state) as client:
        guests = await client.guests()
        for vm in (item for item in resources if item.is_machine):
            path = f"/vms/{vm.id}"
            missing = needed - await client.privileges(path)
            if missing and int(vm.id or 0) not in guests:  # A deleted VM no longer inherits from its pool.
                for pool in {item.outputs.get("poolId") for item in resources} - {None, ""}:
                    missing -= await client.privileges(f"/pool/{pool}")
            if missing:
                return f"lacks {join_names(sorted(missing))} on {path}"
    return ""


async def check_privileges(
    client: Client, settings: ProxmoxSettings, pool: str, nodes: Sequence[ProxmoxNode]
) -> AsyncIterator[Finding]:
    """Report the missing privileges by ACL path."""
    images, pool_path = f"/storage/{settings.image_datastore}", f"/pool/{pool}"
    needed = {pool_path: {"Pool.Allocate", "Pool.Audit"}, images: {"Datastore.AllocateTemplate"}}
    for node in nodes:
        for datastore in (None, *(disk.datastore for disk in node.extra_disks.values())):
            needed.setdefault(f"/storage/{datastore or settings.datastore_of(node)}", set()).add(
                "Datastore.AllocateSpace"
            )
        needed |= {f"/mapping/pci/{device.mapping}": {"Mapping.Use"} for device in node.pci}
    # A download also accepts these two privileges on the root, which predate Sys.AccessNetwork.
    if not {"Sys.Audit", "Sys.Modify"} <= await client.privileges("/"):
        needed |= {f"/nodes/{settings.image_host_of(node)}": {"Sys.AccessNetwork"} for node in nodes}
    vm_paths = [f"/vms/{node.vm_id}" for node in nodes]
    paths = [*needed, *vm_paths]
    granted = dict(zip(paths, await asyncio.gather(*map(client.privileges, paths)), strict=True))
    if not any(granted.values()):
        hint = "grant the role to the token too, or create the token with `--privsep 0`"
        yield problem("the token has no privileges: by default, it does not inherit those of its user", hint)
        return
    for path, privileges in needed.items():
        if missing := privileges - granted[path]:
            yield _lacks(missing, path)
    missing_on_vms = {path: _VM - granted[path] - granted[pool_path] for path in vm_paths}  # VMs inherit from the pool.
    for lacking in dict.fromkeys(filter(None, missing_on_vms.values())):
        yield _lacks(lacking, join_names((path for path in vm_paths if missing_on_vms[path] == lacking), limit=3))
    if "Datastore.Allocate" not in granted[images]:
        finding = _lacks({"Datastore.Allocate"}, f"{images}, which deleting an old boot image needs")
        yield replace(finding, severity=Severity.WARNING)


async def check_bridge_privilege(client: Client, bridge: str, vlan: int | None) -> Finding | None:
    """Check that the token may attach a VM to a local bridge, with a VLAN tag if there is one."""
    path = f"/sdn/zones/localnetwork/{bridge}" + (f"/{vlan}" if vlan else "")
    return None if "SDN.Use" in await client.privileges(path) else _lacks({"SDN.Use"}, path)


def _lacks(privileges: Collection[str], where: str) -> Finding:
    return problem(f"the token lacks {join_names(sorted(privileges))} on {where}", _HINT)
