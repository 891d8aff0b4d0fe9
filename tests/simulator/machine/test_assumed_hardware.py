"""A machine gets the disks and ports that its configuration needs, unless its own are described."""

import pytest
import yaml

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.hardware import read_hardware
from talos_stacks.lifecycle.inspection.disks import disk_faults
from talos_stacks.lifecycle.inspection.links import port_faults
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.cel.evaluate import evaluate
from talos_stacks.simulator.machine.assumed_hardware import assume_hardware, fit_port, new_disk
from talos_stacks.simulator.machine.hardware import Disk, Hardware, Port
from talos_stacks.simulator.machine.links import KernelNetwork
from talos_stacks.simulator.machine.machine import SimulatedMachine
from talos_stacks.simulator.machine.settings import Settings
from tests.documents import document
from tests.simulator.machine.devices import configure, volume, volume_status
from tests.simulator.machine.lab import Lab
from tests.simulator.machine.patches import install_on
from tests.simulator.machine.support import both_formats


@pytest.mark.parametrize(
    "selector",
    [
        "disk.transport == 'nvme' && !system_disk",
        "disk.size > 99u * GB && disk.size <= 100u * GB",
        "disk.rotational && (disk.size >= 10u * TiB || disk.readonly)",
        "'/dev/disk/by-id/x' in disk.symlinks && glob('Samsung*', disk.model)",
        "disk.symlinks.exists(s, s.endsWith('scsi1')) && disk.transport != 'sata'",
        "disk.dev_path in ['/dev/vdc']",
    ],
)
def test_disk_is_found_for_a_selector(selector: str) -> None:
    assert evaluate(selector, disk=new_disk(selector, [Disk()]).spec, system_disk=False)


@pytest.mark.parametrize("selector", ["system_disk", "disk.dev_path == '/dev/sda'", "disk.size < 1u && disk.size > 2u"])
def test_no_data_disk_is_found_for_an_impossible_selector(selector: str) -> None:
    assert new_disk(selector, [Disk()]) is None


@pytest.mark.parametrize("pattern", ["00:1a:*", "*:f0:ab", "00:1a:2b:3c:4d:5e"])
def test_port_is_found_for_a_selector(pattern: str) -> None:
    selector = f"glob('{pattern}', mac(link.permanent_addr)) && link.driver == 'igb'"
    assert evaluate(selector, link=fit_port(selector, Port(mac="02:00:00:00:00:01")).spec)


@both_formats
@pytest.mark.parametrize(("ports", "members"), [([], 2), ([{"name": "eno1"}], 0)])
def test_ports_are_added_once_unless_they_are_described(lab: Lab, documents, ports, members: int) -> None:
    machine = SimulatedMachine(
        Hardware.read({"uuid": "a", "name": "a", "address": lab.vip, "ports": ports}), lab.simulation
    )
    text = yaml.safe_dump_all({"apiVersion": "v1alpha1", **item} if "kind" in item else item for item in documents)
    for _ in range(2):
        assume_hardware(machine, Settings(tuple(documents)), parse_configuration(text, lenient=True))
    links = KernelNetwork(documents, machine.hardware.ports).links
    assert sum(link.master_index > 0 for link in links.values()) == members
    assert len(lab.events("hardware-assumed")) == ("eno9" in links) == bool(members)


async def test_volumes_get_disks_of_any_plausible_size(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11)
    patches = (volume("large", "disk.serial == 'A'", "20TiB"), volume("vast", "disk.serial == 'B'", "1PiB"))
    await configure(lab, machine, install_on("disk.serial == 'S' && disk.size >= 1u * TB"), *patches)
    assert (await volume_status(machine, "u-large")).location == "/dev/sdb1"
    assert "1 have not enough space" in (await volume_status(machine, "u-vast")).error_message


@pytest.mark.parametrize("test", [r"model.matches(r'(?i)^(intel|wd[ -])+.*\d{3}[[:upper:]]$')", "serial.size() > 30"])
def test_lab_invents_a_disk_for_a_pattern(test):
    disk = new_disk(f"disk.{test}", [])
    assert evaluate(f"disk.{test}", disk=disk.spec) is True


def interface(**entry: object) -> str:
    return yaml.safe_dump({"machine": {"network": {"interfaces": [entry]}}})


@pytest.mark.parametrize(
    "patch",
    [
        document("Layer2VIPConfig", name="10.9.0.5", link="eno2"),
        document("DHCPv4Config", name="eno2"),
        document("DHCPv6Config", name="eno2"),
        document("EthernetConfig", name="eno2", features={"tx-checksumming": False}),
        document("VLANConfig", name="eno2.7", parent="eno2", vlanID=7),
        document("BridgeConfig", name="br0", links=["eno2"]),
        interface(interface="eno2", dhcp=True, vip={"ip": "10.9.0.5"}),
        interface(deviceSelector={"driver": "igb"}, vlans=[{"vlanId": 7, "dhcp": True}]),
        document("VolumeConfig", name="IMAGECACHE", provisioning={"diskSelector": {"match": "disk.serial == 'A'"}}),
        volume("data", "disk.serial == 'A'"),
    ],
)
async def test_hardware_check_finds_each_device_that_a_config_selects(lab: Lab, patch: str) -> None:
    machine = await lab.in_maintenance("a", 11)
    before, text = machine.hardware, lab.configuration("a", "controlplane", patch)
    async with Client(machine.hardware.address, None) as client:
        await client.apply(text, dry_run=True)
        hardware = await read_hardware(client)
    config = parse_configuration(text)
    assert [*port_faults(config, hardware.links), *disk_faults(config, hardware, is_new=True)] == []
    assert machine.hardware != before
