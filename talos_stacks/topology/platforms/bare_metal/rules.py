"""Validation rules for bare metal, and the expansion of ``network.nodes: auto``."""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from ipaddress import ip_address, ip_network
from typing import Any

from talos_stacks.findings import NOTHING, Finding, Path, did_you_mean, join_names
from talos_stacks.machinery.releases.talos_features import uses_documents
from talos_stacks.topology.disks import Disk, Volume, is_same_disk
from talos_stacks.topology.node import Node
from talos_stacks.topology.platforms.bare_metal.settings import EXAMPLE_DISK, BareMetalNode, BareMetalSettings, bmc_of
from talos_stacks.topology.talos_platforms import METAL
from talos_stacks.topology.topology import Topology

# Stands in if no node has a valid address, which has its own error.
_EXAMPLE_NETWORK = "192.0.2.1/32"


def with_automatic_networks(cluster: Any) -> Any:
    """Return a raw cluster with one network for each node address, in place of ``auto``.

    The kubelet then selects only the node's own address. Otherwise, each new node would restart the other kubelets.
    """
    match cluster:
        case {"network": {"nodes": "auto"} as network, "platform": {"talosPlatform": name}} if name != METAL:
            networks = _host_networks(cluster.get("nodes")) or [_EXAMPLE_NETWORK]
            return {**cluster, "network": {"exactAddresses": True, **network, "nodes": networks}}
    return cluster


def _host_networks(nodes: object) -> list[str]:
    networks = set()
    for node in nodes if isinstance(nodes, list) else ():
        given = node.get("address") if isinstance(node, dict) else None
        for address in given if isinstance(given, list) else [given]:
            with suppress(ValueError):  # reported at the node
                networks.add(str(ip_network(ip_address(str(address)))))
    return sorted(networks)


def check_install_disks(topology: Topology) -> Iterator[Finding]:
    """Require an install disk on the platforms whose machines boot an ISO."""
    if not topology.platform.traits.boots_iso:
        return
    for index, node in enumerate(topology.nodes):
        if node.selected_disk is None:
            hint = f"add it (example: {json.dumps(EXAMPLE_DISK)})"
            if _disks(node):
                hint = "set it to the name of the disk in disks that Talos may erase and install itself on"
            yield Finding.at(("nodes", index, "installDisk"), NOTHING, "is missing", hint)


def check_metal_keys(topology: Topology) -> Iterator[Finding]:
    """Reject the keys that configure the primary link or boot a server, where the platform does both."""
    platform = topology.platform
    if not isinstance(platform, BareMetalSettings) or platform.talos_platform == METAL:
        return
    values: dict[Path, object] = {("platform", "link"): platform.link}
    values |= {(*path, "gateway"): site.gateways for path, site in topology.sites}
    for index, node in enumerate(topology.nodes):
        if isinstance(node, BareMetalNode):
            values |= {("nodes", index, "link"): node.link, ("nodes", index, "bmc"): node.bmc}
    for path in filter(values.get, values):
        message = f"cannot be used on {platform.talos_platform}, which boots the machines and configures their network"
        yield Finding.at(path, NOTHING, message, "remove it, or remove platform.talosPlatform and use the metal image")


def check_firewall_networks(topology: Topology) -> Iterator[Finding]:
    """Reject a firewall that admits each node by its address, because the others would shut out a new machine."""
    is_scattered = all(network.num_addresses == 1 for network in topology.network.nodes)
    if topology.firewall and topology.platform.leases and is_scattered:
        message = "would block a new or replaced machine, because network.nodes has only the nodes' own addresses"
        hint = "use the platform's firewall instead, or put the nodes in a private network and set network.nodes to it"
        yield Finding.at(("firewall",), NOTHING, message, hint)


def check_public_addresses(topology: Topology) -> Iterator[Finding]:
    """Reject a public address that could lead to another machine, or that a kubeadm migration would need."""
    owners: dict[object, str] = dict.fromkeys(topology.network.vips, "the VIP")
    owners |= dict.fromkeys(topology.api_server.load_balancers, "a load balancer")
    owners |= {address: f"the address of {node.name}" for node in topology.nodes for address in node.every_address}
    for index, node in enumerate(topology.nodes):
        if not isinstance(node, BareMetalNode) or (public := node.public_address) is None:
            continue
        path = ("nodes", index, "publicAddress")
        if topology.kubeadm:
            hint = "remove it until the migration is finished, and run from a host that reaches every machine"
            yield Finding.at(path, public, "cannot be used in a migration from kubeadm", hint)
        elif public == node.address:
            yield Finding.at(path, public, "is the same as `address`", "remove it, or make `address` the private one")
        elif public in owners and public not in node.every_address:
            yield Finding.at(
                path, public, f"is also {owners[public]}", f"use an address that leads only to {node.name}"
            )
        owners.setdefault(public, f"the public address of {node.name}")


def check_vip_interface(topology: Topology) -> Iterator[Finding]:
    """Require an interface name on control plane nodes if there is a VIP, because names depend on the hardware."""
    if topology.network.vip is None:
        return
    for index, node in enumerate(topology.nodes):
        if node.is_controlplane and not node.custom_links and topology.interface_of(node) is None:
            yield Finding.at(
                ("nodes", index, "interface"),
                node.name,
                f"needs an interface name to hold the VIP {topology.network.vip}",
                "set it here or in network.interface, as shown by talosctl get links",
            )


def check_interface_with_link(topology: Topology) -> Iterator[Finding]:
    """Reject an interface name where a link already defines the node's connection."""
    linked = [topology.platform.link_of(node) for node in topology.nodes]
    if topology.network.interface is not None and any(linked):
        hint = "remove it, and set link on each node that differs from platform.link"
        message = "conflicts with platform.link or a node's link"
        yield Finding.at(("network", "interface"), topology.network.interface, message, hint)
    for index, (node, link) in enumerate(zip(topology.nodes, linked, strict=True)):
        if node.interface is not None and link is not None:
            message = f"conflicts with the link {link.name}, which holds the address of {node.name}"
            hint = f"remove it, or set link: {{ name: {node.interface} }}"
            yield Finding.at(("nodes", index, "interface"), node.interface, message, hint)


def check_duplicate_disks(topology: Topology) -> Iterator[Finding]:
    """Reject two disk names on one node that select the same disk."""
    for index, node in enumerate(topology.nodes):
        if isinstance(node, BareMetalNode):
            disks = list(node.disks.items())
            for position, (name, disk) in enumerate(disks):
                for other, earlier in disks[:position]:
                    if is_same_disk(disk, earlier):
                        yield Finding.at(
                            ("nodes", index, "disks", name),
                            disk.identity,
                            f"selects the same disk as {other} on {node.name}",
                            "list each disk once",
                        )


def check_ambiguous_disks(topology: Topology) -> Iterator[Finding]:
    """Allow only an install disk to be ambiguous, and only with the keys that the contract's config format has."""
    contract, in_document = topology.versions.contract, "install-document" in topology.versions.documents
    for index, node in enumerate(topology.nodes):
        if isinstance(node, BareMetalNode):
            for name in (name for name, disk in node.disks.items() if disk.ambiguous):
                hint = "identify the disk, or move the selector to installDisk"
                yield Finding.at(("nodes", index, "disks", name, "ambiguous"), True, "is only for installDisk", hint)
            if node.install_disk is None:
                continue
            key, other = ("size", "match") if in_document else ("match", "the other keys")
            # An imported node can have the document that takes an expression, whatever the contract.
            has_document = node.install_disk.match and topology.is_taken_over
            if not (has_document and uses_documents(topology.talos_of(node))) and (
                value := getattr(node.install_disk, key)
            ):
                message = f"cannot be used with contract {contract}"
                yield Finding.at(("nodes", index, "installDisk", key), value, message, f"use {other}")


def check_ambiguous_install_disks(topology: Topology) -> Iterator[Finding]:
    """Warn about ambiguous install disks. An upgrade keeps the system disk, but a new installation selects it again."""
    nodes = [node for node in topology.nodes if node.selected_disk and node.selected_disk.ambiguous]
    if nodes:
        names = join_names((node.name for node in nodes), limit=3)
        message = f"is ambiguous on {names}, so installing Talos again may erase another disk"
        hint = "before you reset a node, use the serial, wwid or busPath from `talosctl get disks`"
        yield Finding.at(("nodes", topology.nodes.index(nodes[0]), "installDisk"), NOTHING, message, hint)


def check_volume_disks(topology: Topology) -> Iterator[Finding]:
    """Require a volume's disk on the nodes of its `roles`, and keep it separate from the install disk."""
    for name, volume in _volumes(topology).items():
        for index, node in enumerate(topology.nodes):
            if not isinstance(node, BareMetalNode) or not volume.covers(node.known_role):
                continue
            disk = node.disks.get(volume.disk)
            if disk is None and volume.roles:
                message = f"{node.name} has no disk {volume.disk}, which volume {name} needs"
                hint = (
                    f"add it to the node's disks{did_you_mean(volume.disk, node.disks)}, or give the node a role that"
                    f" is not in platform.volumes.{name}.roles"
                )
                also = (("nodes", index, "disks", volume.disk),)
                yield Finding.at(("nodes", index, "disks"), NOTHING, message, hint, also)
            elif disk and node.install_disk and is_same_disk(disk, node.install_disk):
                message = f"is both the install disk of {node.name} and the disk of volume {name}"
                yield Finding.at(("nodes", index, "disks", volume.disk), disk.identity, message, "use another disk")


def check_volumes_reach_nodes(topology: Topology) -> Iterator[Finding]:
    """Warn about a volume that no node gets, or that leaves out a node which runs pods and probably needs it."""
    for name, volume in _volumes(topology).items():
        problems = list(_left_out_nodes(topology, name, volume))
        if not problems and not any(volume.covers(node.known_role) for node in topology.nodes):
            roles = f"no node has the role {' or '.join(volume.roles)}" if volume.roles else "the stack has no workers"
            problems = [(f"reaches no node, because {roles}", "list your nodes' roles in its `roles`, or remove it")]
        for message, hint in problems:
            yield Finding.at(("platform", "volumes", name), NOTHING, message, hint)


def _left_out_nodes(topology: Topology, name: str, volume: Volume) -> Iterator[tuple[str, str]]:
    """Yield a message and a hint for the nodes with the disk but not the role, and for workers without the disk."""
    owners = [node for node in topology.nodes if volume.disk in _disks(node)]
    unused = [node for node in owners if not volume.covers(node.known_role)]
    if len(unused) < len(owners) and not topology.allow_scheduling_on_control_planes:
        unused = [node for node in unused if not node.is_controlplane]
    consequence = f"so pods there that use /var/mnt/{name} write to the system disk"
    if unused:
        reason = "`roles` does not list their role" if volume.roles else "only workers get it without `roles`"
        covered = (node for node in owners if volume.covers(node.known_role))
        roles = sorted({node.role for node in (*covered, *unused)})
        yield (
            f"is not on {join_names((node.name for node in unused), limit=3)}, because {reason}, {consequence}",
            f"set its `roles: [{', '.join(roles)}]`, which formats the disk {volume.disk} there and hides the files"
            " that pods have written to that path; to leave the disk alone, give it another name in `disks`",
        )
    lacking = [node.name for node in topology.workers if volume.disk not in _disks(node)]
    if lacking and not volume.roles:
        yield (
            f"is not on {join_names(lacking, limit=3)} for lack of the disk {volume.disk}, {consequence}",
            "add the disk to `disks`, or list in `roles` only roles whose nodes all have it",
        )


def _volumes(topology: Topology) -> Mapping[str, Volume]:
    volumes = topology.platform.volumes if isinstance(topology.platform, BareMetalSettings) else {}
    return {name: volume for name, volume in volumes.items() if not volume.retire}


def _disks(node: Node) -> Mapping[str, Disk]:
    return node.disks if isinstance(node, BareMetalNode) else {}


def check_shared_bmcs(topology: Topology) -> Iterator[Finding]:
    """Reject two nodes with the same Redfish system, because one of them would control the other's server."""
    owners: dict[tuple[str, str | None], str] = {}
    for index, node in enumerate(topology.nodes):
        if (bmc := bmc_of(node)) and (owner := owners.setdefault((bmc.origin, bmc.system), node.name)) != node.name:
            hint = f"use the URL of the BMC of {node.name}"
            yield Finding.at(("nodes", index, "bmc", "url"), bmc.url, f"is also the BMC of {owner}", hint)


def check_boot_addresses(topology: Topology) -> Iterator[Finding]:
    """Require what an ISO with a static address needs: the name of a port, and a schematic that can be extended."""
    for index, node in enumerate(topology.nodes):
        if (bmc := bmc_of(node)) is None:
            continue
        if bmc.dhcp:
            if bmc.boot_interface:
                path, hint = ("nodes", index, "bmc", "bootInterface"), "remove it, or set dhcp: false"
                yield Finding.at(path, bmc.boot_interface, "has no effect with DHCP", hint)
            continue
        if boot_port(topology, node) is None:
            message = f"is needed, because the ISO of {node.name} has a static address and needs the name of a port"
            hint = "set it to the port's kernel name, such as eno1; for a bond, use one of its members"
            yield Finding.at(("nodes", index, "bmc", "bootInterface"), NOTHING, message, hint)
        if (image := topology.images.get(node.image)) and image.schematic_id:
            message = f"needs an ISO with the address of {node.name}, but the image {node.image} has only a schematicId"
            hint = "list the image's extensions and kernel arguments instead, or use DHCP"
            yield Finding.at(("nodes", index, "bmc", "dhcp"), False, message, hint)


def boot_port(topology: Topology, node: Node) -> str | None:
    """Return the port that has a node's static address while its server runs the ISO, if the stack file names it."""
    bmc, link = bmc_of(node), topology.link_of(node)
    return (bmc and bmc.boot_interface) or (None if link and link.bond else topology.interface_of(node))
