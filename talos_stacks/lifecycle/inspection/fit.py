"""Check that a machine config fits a machine's hardware, before the config is applied."""

from collections.abc import Iterator
from dataclasses import dataclass

from talos_stacks.clients.talos import Client, Code, TalosError
from talos_stacks.clients.talos.hardware import Hardware, is_drive, is_physical, read_hardware
from talos_stacks.clients.talos.system import read_security_state
from talos_stacks.lifecycle.inspection.disk_contents import data_fault
from talos_stacks.lifecycle.inspection.disks import INSTALL_DISK, disk_faults, erased_disks, format_size
from talos_stacks.lifecycle.inspection.fault import Fault, without_waived
from talos_stacks.lifecycle.inspection.links import carrier_faults, port_faults
from talos_stacks.lifecycle.inspection.secure_boot import fault_before_sealing, sealed_volumes
from talos_stacks.machineconfig.disk_settings import install_disk, volume_settings
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machinery import Configuration, parse_configuration
from talos_stacks.topology import Node, Topology

REJECTED = "machine config"
"""The subject of a fault from the dry run."""
_UNPARSABLE = "failed to parse config"
"""Before Talos 1.13, maintenance mode sends this rejection with the code UNKNOWN."""


@dataclass(frozen=True)
class Fit:
    """The faults that a config would have on a machine, and that machine's hardware."""

    faults: list[Fault]
    hardware: Hardware

    @property
    def errors(self) -> list[Fault]:
        """The faults that block an update."""
        return [fault for fault in self.faults if fault.blocks]

    def describe_hardware(self) -> Iterator[str]:
        """Yield a line for each disk and port, with the values that the stack file can select it by."""
        for disk in self.hardware.disks:
            if is_drive(disk):
                note = "CD-ROM" if disk.cdrom else "read-only" if disk.readonly else format_size(disk.size)
                note += ", system disk" if disk.dev_path == self.hardware.system_disk else ""
                path = next((link for link in disk.symlinks if link.startswith("/dev/disk/by-path/")), "")
                keys = _keys(model=disk.model, serial=disk.serial, wwid=disk.wwid, busPath=disk.bus_path, path=path)
                yield f"disk {disk.dev_path} ({note}): {keys}"
        for name, link in self.hardware.links.items():
            if is_physical(link):
                keys = _keys(mac=link.hardware_addr.hex(":"), busPath=link.bus_path, driver=link.driver)
                yield f"link {name} ({'up' if link.link_state else 'no carrier'}): {keys}"


async def check_fit(
    client: Client,
    topology: Topology,
    node: Node,
    config: str,
    *,
    applied: str = "",
    dry_run: bool = True,
    reinstalls: bool = False,
    rejoins: bool = False,
) -> Fit:
    """Dry-run a config, and compare it with the machine's disks, links and Secure Boot state. Raises TalosError.

    Args:
        client: A client of the machine, without credentials in maintenance mode.
        topology: The stack, for its waivers.
        node: The node that the config is for.
        config: The config to check.
        applied: The config of a running node. The faults that it has too are left out.
        dry_run: Whether the machine may receive the config.
        reinstalls: Whether an earlier installation is wiped first.
        rejoins: Whether the node was reset or is being replaced.
    """
    sealing = await _sealing_faults(client, topology, node, config, applied=applied, rejoins=rejoins)
    if not applied and node.is_vm:  # A new VM has the disks and links that the stack gave it.
        return Fit(without_waived(topology, node, sealing), await read_hardware(client))
    rejection = await _dry_run(client, config) if dry_run else ""
    hardware = await read_hardware(client)

    kubeadm_nodes = topology.migration.kubeadm.nodes if topology.migration else ()
    replaces_system = any(old.address == node.address for old in kubeadm_nodes)

    def faults_of(text: str) -> Iterator[Fault]:
        parsed = parse_configuration(text, lenient=True)
        yield from disk_faults(parsed, hardware, is_new=not applied, reinstalls=reinstalls)
        for path in erased_disks(parsed, hardware, reinstalls=reinstalls):
            if fault := data_fault(hardware, path, node.name, replaces_system=replaces_system, rejoins=rejoins):
                yield fault
        yield from port_faults(parsed, hardware.links)
        if not applied:
            yield from carrier_faults(parsed, hardware.links, node.address)

    known = list(faults_of(applied)) if applied else []
    faults = [fault for fault in faults_of(config) if fault not in known]
    if not applied and not node.selected_disk:
        # The config names a default disk, which Talos ignores if it is installed, and erases if it is not.
        faults = [fault for fault in faults if fault.subject != INSTALL_DISK]
        if not hardware.system_disk:
            problem = "is missing, but the machine has booted an ISO or from the network, and has no system disk"
            faults.append(Fault(INSTALL_DISK, problem, "select the disk to erase, or boot the platform's disk image"))
    is_explained = "no disks matched" in rejection and any(fault.subject == INSTALL_DISK for fault in faults)
    if rejection and not is_explained:
        hint = "correct the patch, or boot the machine with the Talos version of the stack"
        faults.append(Fault(REJECTED, f"Talos rejects it: {rejection}", hint))
    return Fit(without_waived(topology, node, [*faults, *sealing]), hardware)


def seals_tpm_key(topology: Topology, node: Node, config: str) -> bool:
    """Return whether a config has a TPM key that depends on Secure Boot."""
    return "tpm" in config and bool(sealed_volumes(topology, node, parse_configuration(config, lenient=True)))


async def _sealing_faults(
    client: Client, topology: Topology, node: Node, config: str, *, applied: str, rejoins: bool
) -> list[Fault]:
    is_first_key = seals_tpm_key(topology, node, config) and not seals_tpm_key(topology, node, applied)
    if is_first_key and not (await read_security_state(client)).secure_boot:
        return [fault_before_sealing(rejoins=rejoins and not applied)]
    return []


def changes_hardware_use(applied: str, config: str) -> bool:
    """Return whether two configs differ in their install disk, volumes or links."""

    def use(parsed: Configuration) -> object:
        aliases = [document.values for document in parsed.of_kind("LinkAliasConfig")]
        return install_disk(parsed), [*volume_settings(parsed)], [*link_settings(parsed)], aliases

    return applied != config and use(parse_configuration(applied, lenient=True)) != use(parse_configuration(config))


async def _dry_run(client: Client, config: str) -> str:
    try:
        await client.apply(config, dry_run=True)
    except TalosError as error:
        if error.code is not Code.INVALID_ARGUMENT and not error.message.startswith(_UNPARSABLE):
            raise
        return error.message
    return ""


def _keys(**values: str) -> str:
    return ", ".join(f"{key}: {value}" for key, value in values.items() if value)
