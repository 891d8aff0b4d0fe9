"""The VMs in the Pulumi state."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.machinery.values import get
from talos_stacks.platforms.proxmox.guests import VmIdentity
from talos_stacks.state import Resource, StateIndex, StateResource
from talos_stacks.state.proxmox import owned_disks
from talos_stacks.topology import Node, ProxmoxNode, Topology
from talos_stacks.topology.platforms.proxmox.settings import EPHEMERAL, interface_of, serial_of

from ..base import ChangedKey
from .provider import vm_of


@dataclass(frozen=True)
class DeployedVm:
    """A VM as the last update or refresh left it."""

    inputs: Mapping[str, Any]
    outputs: Mapping[str, Any]
    requested_bios: str | None
    """The firmware that the stack file had, which a refresh does not overwrite. None for an imported or older VM."""
    uuid: str = ""
    """The recorded SMBIOS UUID, which a refresh does not overwrite. It is empty until an update has learned it."""
    pools: Collection[str] = ()
    """The stack's pool. There are two while it is renamed."""
    is_confirmed: bool = False
    """Whether the node has reported ``uuid`` in this update, so that the VM's name and pool do not matter."""
    contradiction: str = ""
    """Why the reports of the nodes in this update show that the state has the wrong VM, with the fix."""

    @property
    def vm_id(self) -> int:
        return int(self.outputs.get("vmId") or 0)

    @property
    def host(self) -> str:
        return str(self.outputs.get("nodeName"))

    @property
    def has_agent(self) -> bool:
        return bool((self.inputs.get("agent") or {}).get("enabled"))

    @property
    def is_imported(self) -> bool:
        """Whether the VM existed before the stack. Its system disk then has no source image."""
        return not (self.inputs.get("disks") or [{}])[0].get("importFrom")

    @property
    def has_cloud_init_address(self) -> bool:
        """Whether the cloud-init drive configures only the first network device, with a static address."""
        configs = (self.outputs.get("initialization") or {}).get("ipConfigs") or []
        if len(configs) != 1:
            return False
        return any("/" in (get(configs[0], family, "address") or "") for family in ("ipv4", "ipv6"))

    def identity(self, name: str) -> VmIdentity:
        """Return what a guest must match to be this VM of a node."""
        return VmIdentity(name, self.vm_id, self.uuid, self.pools, self.is_confirmed)

    def must_move_to(self, datastore: str) -> bool:
        """Return whether the system disk must move, to be on a datastore."""
        return self.devices("disks")[0].get("datastoreId") != datastore

    def devices(self, name: str) -> list[Mapping[str, Any]]:
        """Return a list such as ``disks``. A device that was removed in Proxmox VE may leave an empty item."""
        if name == "disks":
            return owned_disks(self.outputs)
        return [device or {} for device in self.outputs.get(name) or ()]

    def is_replaced_by(self, node: ProxmoxNode) -> bool:
        bios = self.requested_bios or self.outputs.get("bios")
        return not node.adopt and (self.vm_id, bios) != (node.desired_vm_id(self.vm_id), node.bios)


def deployed_vms(state: Sequence[Resource]) -> dict[str, DeployedVm]:
    """Return the VMs by node name, without those that a failed replacement has already deleted."""
    index = StateIndex(state)
    vms = {}
    for name, vm in index.existing("VmLegacy").items():
        if vm.outputs:
            identity = VmIdentity.of(vm, index)
            vms[name] = DeployedVm(vm.inputs, vm.outputs, vm.replacement_trigger, identity.uuid, identity.pools)
    return vms


def kept_vms(topology: Topology, vms: Mapping[str, DeployedVm]) -> list[tuple[ProxmoxNode, DeployedVm]]:
    deployed = [(node, vms[node.name]) for node in map(vm_of, topology.nodes) if node.name in vms]
    return [(node, vm) for node, vm in deployed if not vm.is_replaced_by(node)]


def undeclared_disks(node: Node, machine: StateResource) -> Iterator[str]:
    """Yield the volumes whose name and slot a node's entry no longer has. Other rules reject a change of only one."""
    vm = vm_of(node)
    if vm.adopt:  # The state of an import has all disks, also those that stay outside the stack.
        return
    serials = {EPHEMERAL, *map(serial_of, vm.volumes)}
    interfaces = set(map(interface_of, (*vm.volumes.values(), *vm.extra_disks.values())))
    for disk in owned_disks(machine.outputs)[1:]:
        if disk.get("serial") not in serials and disk["interface"] not in interfaces:
            yield disk.get("serial") or f"at {disk['interface']}"


def replaced_nodes(topology: Topology, state: Sequence[Resource]) -> dict[str, ChangedKey]:
    vms = deployed_vms(state)
    causes: dict[str, ChangedKey] = {}
    for node in map(vm_of, topology.nodes):
        if (vm := vms.get(node.name)) and vm.is_replaced_by(node):
            keeps_id = node.desired_vm_id(vm.vm_id) == vm.vm_id
            causes[node.name] = ("bios", node.bios) if keeps_id else ("vmId", node.vm_id)
    return causes
