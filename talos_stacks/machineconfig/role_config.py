"""The patches of a role, for machines whose names and addresses the stack does not know, such as an autoscaler's.

Two nodes with the role are added to a copy of the topology, so that all rules and checks cover them. A patch that is
the same for both suits any machine.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Any

from talos_stacks.findings import NOTHING, Finding, FindingsError, Location
from talos_stacks.machineconfig.built_in import patch_id
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.plan import Plan
from talos_stacks.topology import Node, Topology

EXAMPLE_NODES = ("any-machine", "any-other-machine")
_IDENTITY = ("all/10-hostname.yaml", "all/60-certificates.yaml")
"""Without these patches, the platform sets the hostname, and Talos puts the machine's addresses in its certificate."""
_INSTALL = "all/15-install.yaml"
_NO_DISK_FIELD = "machine: { install: { disk: { $patch: delete } } }\n"
"""Talos requires this field only on the platform metal. Without it, the installation from an ISO fails."""
_NO_DISK_DOCUMENT = """apiVersion: v1alpha1
kind: UnattendedInstallConfig
provisioning: { diskSelector: { match: system_disk } }
"""
"""This document requires a selector. Talos reads it only before it is installed, when no disk is the system disk."""
_LEASE_HINTS = {
    "bare-metal": "set platform.talosPlatform if the machines are VMs, and list physical machines in `nodes`",
    "proxmox": "set platform.dhcp",
}
_PINNED_HINT = (
    "keep it from this role; the built-in kubelet patch has the address with network.exactAddresses, and with IPv6"
)


def with_example_nodes(topology: Topology, role: str, keys: Mapping[str, Any]) -> dict[str, Any]:
    """Return the topology's settings with two more nodes, which have the role and ``keys``. Raises FindingsError."""
    if not topology.platform.leases:
        message = "gives every machine a static address, which a config for a whole role cannot have"
        hint = _LEASE_HINTS.get(topology.platform.kind, "list each machine in `nodes`")
        raise FindingsError([Finding.at(("platform",), NOTHING, message, hint)])
    addresses = list(islice(_free_addresses(topology, keys.get("zone")), len(EXAMPLE_NODES)))
    if len(addresses) < len(EXAMPLE_NODES):
        hint = "set it to the network that the new machines get their addresses from"
        raise FindingsError([Finding.at(("network", "nodes"), NOTHING, "has no room for other machines", hint)])
    nodes = (
        {**keys, "name": name, "role": role, "address": address}
        for name, address in zip(EXAMPLE_NODES, addresses, strict=True)
    )
    scheduling = {"allowSchedulingOnControlPlanes": topology.allow_scheduling_on_control_planes}
    return {**topology.settings, **scheduling, "nodes": [*topology.settings["nodes"], *nodes]}


def _free_addresses(topology: Topology, zone: object) -> Iterator[str]:
    """Yield addresses from the end of the zone's network, or else of the first node's."""
    in_zone = topology.zones.get(str(zone))
    networks = (*(in_zone.networks if in_zone else ()), topology.subnet_of(topology.nodes[0].address))
    network = next(network for network in networks if network and network.version == topology.family)
    taken = {address for node in (*topology.nodes, *topology.retiring) for address in node.every_address}
    taken |= {*topology.network.vips, *topology.api_server.load_balancers}
    taken |= {gateway for _, site in topology.sites for gateway in site.gateways}
    taken |= {topology.endpoint.address} if topology.endpoint.address else set()
    for offset in range(network.num_addresses - 2, 0, -1):
        if network[offset] not in taken:
            yield str(network[offset])


def without_identity(patches: Sequence[Patch]) -> list[Patch]:
    return [patch for patch in patches if patch_id(patch.source) not in _IDENTITY]


def without_default_disk(topology: Topology, node: Node, patches: Sequence[Patch]) -> list[Patch]:
    """Return patches that select only a disk from the node's ``installDisk`` or from the user's own patches.

    Talos would erase the default disk of a machine that boots an ISO, and nothing checks these machines beforehand.
    """
    default = None if node.selected_disk else topology.platform.system_disk
    position = 0  # The config that the patches apply to has a default too.
    for index, patch in enumerate(patches):
        if default and patch_id(patch.source) == _INSTALL and default in patch.text:
            position = index + 1
    text = _NO_DISK_DOCUMENT if "install-document" in topology.versions.documents else _NO_DISK_FIELD
    return [*patches[:position], Patch(_INSTALL, text, is_built_in=True), *patches[position:]]


def require_same_patches(plan: Plan) -> None:
    """Raise FindingsError if a patch of the example nodes depends on their names or addresses."""
    first, second = (set(without_identity(plan.patches[name])) for name in EXAMPLE_NODES)
    message = "depends on the node's name or address, which these machines do not have yet"
    if files := sorted({patch.file for patch in first ^ second}):
        raise FindingsError(Finding(Location(file), message, _PINNED_HINT) for file in files)
