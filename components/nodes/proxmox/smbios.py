"""Set a VM's SMBIOS serial number without changing its UUID.

The provider writes all SMBIOS fields at once, and generates a UUID unless it gets one (``vmGetSMBIOS``). The state has
the UUID only if the VM has another field. Talos derives the disk key ``nodeID`` from the UUID, and a KMS and the CSI
driver identify the node by it.
"""

from collections.abc import Mapping
from dataclasses import dataclass

import pulumi
import pulumi_proxmoxve as proxmoxve

from talos_stacks.topology import ProxmoxNode, Topology
from talos_stacks.topology.platforms.proxmox.settings import smbios_serial

from .deployed import DeployedVm
from .provider import settings_of, vm_of
from .queries import Queries

_WRITTEN_FIELDS = ("family", "manufacturer", "product", "serial", "uuid", "version")
"""The fields that the provider writes. It never writes the SKU."""


@dataclass(frozen=True)
class Smbios:
    """The SMBIOS settings of a VM whose serial number the stack file decides."""

    inputs: proxmoxve.VmLegacySmbiosArgs
    is_managed: bool
    """Whether the VM is new or is to change. Otherwise, only its replacement gets the inputs."""


async def find_smbios(topology: Topology, vms: Mapping[str, DeployedVm], queries: Queries) -> dict[str, Smbios]:
    """Return the settings by node name. Raises ``pulumi.RunError`` if a VM that is to change has an unknown UUID."""
    found = {}
    for node in map(vm_of, topology.nodes):
        has_serial, vm = settings_of(topology).has_smbios_serial(node), vms.get(node.name)
        if has_serial is None or node.hold:
            continue
        serial = smbios_serial(node.name, node.desired_vm_id(vm.vm_id if vm else None)) if has_serial else ""
        if vm is None and node.adopt:
            fields = await _read_fields(node, node.vm_id, queries)
            must_change = fields.get("serial", "") != serial
        elif vm and not vm.is_replaced_by(node) and _serial_of(vm) != serial:
            fields = await _read_fields(node, vm.vm_id, queries)
            must_change = True
        else:
            fields = {}
            must_change = False
        if must_change:
            found[node.name] = Smbios(proxmoxve.VmLegacySmbiosArgs(**{**fields, "serial": serial}), is_managed=True)
        elif serial:
            found[node.name] = Smbios(proxmoxve.VmLegacySmbiosArgs(serial=serial), vm is None and not node.adopt)
    return found


def _serial_of(vm: DeployedVm) -> str:
    return str((vm.outputs.get("smbios") or {}).get("serial") or "")


async def _read_fields(node: ProxmoxNode, vm_id: int, queries: Queries) -> dict[str, str]:
    observation = await queries.observations.first(vm_id)
    if observation.error:
        raise pulumi.RunError(f"smbiosSerial: cannot be applied to {node.name}: {observation.error}")
    if observation.vm is None or not observation.vm.uuid:
        raise pulumi.RunError(
            f"smbiosSerial: cannot be applied to {node.name}, because the UUID of VM {vm_id} is unknown and must not"
            f" change; make sure that the token can read `smbios1` in `qm config {vm_id}`, or remove the key"
        )
    return {name: value for name, value in observation.vm.smbios.items() if name in _WRITTEN_FIELDS}
