"""Set a VM's SMBIOS serial number without changing its UUID.

The provider writes all SMBIOS fields at once, and generates a UUID unless it gets one (``vmGetSMBIOS``). The state has
the UUID only if the VM has another field. Talos derives the disk key ``nodeID`` from the UUID, and a KMS and the CSI
driver identify the node by it.
"""

import base64
from collections.abc import Mapping
from dataclasses import dataclass

import pulumi
import pulumi_proxmoxve as proxmoxve

from talos_stacks.clients.proxmox import Client
from talos_stacks.topology import ProxmoxNode, Topology
from talos_stacks.topology.platforms.proxmox.node import smbios_serial

from .deployed import DeployedVm
from .provider import settings_of, vm_of
from .queries import Queries

_TEXT_FIELDS = ("family", "manufacturer", "product", "version")
"""The other fields that the provider writes. It never writes the SKU."""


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
    async def query(client: Client) -> dict[str, str]:
        guest = await client.find_guest(vm_id)
        config = await client.vm_config(guest["node"], vm_id) if guest else {}
        return _parse(config.get("smbios1", ""))

    fields = await queries.ask(f"the SMBIOS UUID of {node.name}", query)
    if not fields or "uuid" not in fields:
        raise pulumi.RunError(
            f"smbiosSerial: cannot be applied to {node.name}, because the UUID of VM {vm_id} is unknown and must not"
            f" change; make sure that the token can read `smbios1` in `qm config {vm_id}`, or remove the key"
        )
    return fields


def _parse(option: str) -> dict[str, str]:
    """Parse the option ``smbios1``. With ``base64=1``, every field but the UUID is encoded."""
    values = dict(item.partition("=")[::2] for item in option.split(","))
    fields = {name: values[name] for name in (*_TEXT_FIELDS, "serial") if name in values}
    if values.get("base64") == "1":
        fields = {name: base64.b64decode(value).decode(errors="replace") for name, value in fields.items()}
    if "uuid" in values:
        fields["uuid"] = values["uuid"]
    return fields
