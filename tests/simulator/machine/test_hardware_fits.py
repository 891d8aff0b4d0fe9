"""Configurations that do not match the hardware: missing disks, missing ports and unusable links."""

import pytest

from talos_stacks.simulator.machine.boot import select_install_disk
from talos_stacks.simulator.machine.configuration import parse_config
from talos_stacks.simulator.machine.hardware import Disk
from talos_stacks.simulator.machine.links import addresses, unreachable_reason
from talos_stacks.simulator.machine.settings import Settings
from tests.simulator.machine.lab import Lab, until

BOND = """\
machine:
  network:
    interfaces:
      - interface: bond0
        bond: {mode: 802.3ad, deviceSelectors: [{busPath: "0000:18:00.0"}, {busPath: "0000:18:00.1"}]}
        vlans: [{vlanId: 110, addresses: [10.1.0.11/24], vip: {ip: 10.1.0.5}}]
"""
DISKS = (Disk(bus_path="/pci0/ata1", serial="S1"), Disk(name="/dev/nvme0n1", bus_path="/pci0/nvme", type="nvme"))


def settings(lab: Lab, patch: str) -> Settings:
    return parse_config(lab.configuration("cp-1", "controlplane", patch))


@pytest.mark.parametrize(
    ("install", "name"),
    [
        ({"disk": "/dev/disk/by-id/x"}, "/dev/sda"),
        ({"diskSelector": {"busPath": "/pci0/ata1"}}, "/dev/sda"),
        ({"diskSelector": {"busPath": "/pci0/n*"}}, "/dev/nvme0n1"),
        ({"diskSelector": {"type": "nvme", "serial": "S1"}}, None),
        ({"diskSelector": {"busPath": "/pci0/ata1/"}}, None),
        ({}, "/dev/sda"),
    ],
)
def test_disk_selector_picks_matching_disk(install: dict[str, object], name: str | None) -> None:
    disk = select_install_disk(install, DISKS)
    assert (disk.name if disk else None) == name


def test_vlan_addresses_and_vips_are_read(lab: Lab) -> None:
    parsed = settings(lab, BOND)
    assert (parsed.addresses, parsed.vips) == (("10.1.0.11",), ("10.1.0.5",))


def test_bond_needs_at_least_one_existing_port(lab: Lab) -> None:
    documents = settings(lab, BOND).documents
    assert unreachable_reason(documents, ()) == unreachable_reason(documents, ("0000:18:00.1", "0000:3b:00.0")) == ""
    assert unreachable_reason(documents, ("0000:3b:00.0",)) == "bond0 has none of the ports 0000:18:00.0, 0000:18:00.1"


def test_vip_on_vlan_without_address_makes_machine_unreachable(lab: Lab) -> None:
    assert "shared address" in unreachable_reason(
        settings(lab, BOND.replace("addresses: [10.1.0.11/24], ", "")).documents, ()
    )


async def test_installation_fails_without_matching_disk(lab: Lab) -> None:
    machine = await lab.in_maintenance("cp-1", 11)
    selector = "machine: {install: {diskSelector: {serial: none-of-them}}}\n"
    await lab.apply(machine, lab.configuration("cp-1", "controlplane", selector))
    failed = await until(lambda: lab.events("install-failed"), "the failure")
    assert failed[0]["why"] == "no disk matched the disk selector"
    assert not machine.disk.installed


def test_link_name_over_kernel_limit_makes_machine_unreachable() -> None:
    vlan = {"kind": "VLANConfig", "name": "enp65s0f0np0.110", "addresses": [{"address": "10.1.0.11/24"}]}
    assert unreachable_reason([vlan], ()) == "the kernel takes no link with the name enp65s0f0np0.110"
    assert unreachable_reason([vlan | {"name": "enp65s0f0np.110"}], ()) == ""


def test_dummy_link_addresses_are_ignored() -> None:
    link_addresses = [{"address": "fd00:99::1/128"}]
    assert addresses([{"kind": "DummyLinkConfig", "name": "dummy0", "addresses": link_addresses}]) == ()
    interface = {"interface": "dummy0", "dummy": True, "addresses": ["fd00:99::1/128"]}
    assert addresses([{"machine": {"network": {"interfaces": [interface]}}}]) == ()
