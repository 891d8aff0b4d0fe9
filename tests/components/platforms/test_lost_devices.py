"""The plan of a replacement names what the old machine has and the new one lacks."""

from ipaddress import IPv4Address
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.nodes.openstack import queries as openstack
from talos_stacks.components.nodes.proxmox import comparison as proxmox

from talos_stacks.clients.proxmox_vm import ObservedVm
from talos_stacks.simulator.cloud import scaleway as scaleway_objects
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.state.machine_changes import describe_change
from talos_stacks.topology import load
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.proxmox import CSI_DISK, WORKER, cluster, worker_vm
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster
from tests.reports import reported, request_report

pytestmark = pytest.mark.slow

LOST = "not on the new VM: "


def deploy(topology, folder) -> Deployment:
    stack = Deployment(Site(topology["platform"]["kind"], folder, topology))
    stack.up(topology)
    return stack


@pytest.fixture
def lost_in_replacement(tmp_path, monkeypatch):
    def preview(stack, topology, kind):
        with monkeypatch.context() as patch:
            request_report(tmp_path, patch)
            stack.preview(topology, replace=[stack.resource(kind, WORKER)["urn"]])
            lines = describe_change(reported().machines[WORKER])
        return [line.removeprefix(LOST).partition(";")[0] for line in lines if line.startswith(LOST)]

    return preview


def test_plan_names_a_gpu_and_a_disk_that_were_added_in_proxmox(tmp_path, lost_in_replacement):
    stack = deploy(cluster(), tmp_path)
    with worker_vm(stack) as vm:
        vm["has"]["hostpcis"] = [{"device": "hostpci0", "id": "0000:00:02.0"}]
        vm["has"]["disks"].append(CSI_DISK)
    lost = lost_in_replacement(stack, cluster(), "VmLegacy")
    assert lost == ["PCI device hostpci0 (0000:00:02.0)", "disk scsi9 (local-lvm:vm-9999-pvc-1)"]


def test_every_kind_of_proxmox_device_is_compared_with_the_stack_file():
    topology = load(cluster({"pciMappings": ["gpu"]}, tpm=False, pci=[{"mapping": "gpu"}]))
    bridge = topology.platform.bridge_of(topology.nodes[1])
    kept = {
        "hostpci1": "mapping=gpu,pcie=1",
        "net0": f"virtio=BC:24:11:00:00:01,bridge={bridge}",
        "ide2": "one:121/vm-121-cloudinit.qcow2,media=cdrom",
        "ide3": "none,media=cdrom",
        "scsi0": "local-lvm:vm-121-disk-0,size=32G",
        "serial0": "socket",
        "vga": "memory=16,type=std",
    }
    lost = {
        "args": "-spice password=hush",
        "hostpci0": "mapping=hba",
        "ide0": "local:iso/tools.iso,media=cdrom",
        "net1": f"virtio=BC:24:11:00:00:02,bridge={bridge},tag=30",
        "net2": f"virtio=BC:24:11:00:00:03,bridge={bridge}",
        "serial1": "socket",
        "tpmstate0": "local-lvm:vm-121-disk-1,size=4M,version=v2.0",
        "usb0": "host=10c4:ea60",
        "virtiofs0": "media",
        "scsi5": "/dev/disk/by-id/ata-WDC,size=4T",
    }
    lines = list(proxmox.find_lost_devices(ObservedVm(121, "pve", kept, lost), topology.nodes[1], topology.platform))
    assert all(key in line for key, line in zip(lost, lines, strict=True)) and "hush" not in "".join(lines)


def test_plan_names_a_volume_that_was_attached_in_openstack(tmp_path, lost_in_replacement):
    topology = small_cluster("openstack")
    topology["nodes"][1] |= {"bootVolume": {"size": 40}, "volumes": {"data": {"size": 100}}}
    stack = deploy(topology, tmp_path)
    server = stack.resource("Instance", WORKER)["id"]
    with Store("openstack", ("things",), stack.site.path).transaction() as data:
        data["things"]["other"] = {"kind": "attachment", "name": "other", "uses": [server, "pvc"], "device": "/dev/vdc"}
    assert lost_in_replacement(stack, topology, "Instance") == ["volume pvc"]


async def test_other_port_and_volume_that_nova_deletes_are_named():
    def address(text, mac):
        return {"addr": text, "OS-EXT-IPS-MAC:mac_addr": mac}

    server = {
        "addresses": {
            "nodes": [address("10.0.0.2", "a"), address("192.0.2.2", "a")],
            "san": [address("10.1.0.2", "b")],
        },
        "os-extended-volumes:volumes_attached": [{"id": "old", "delete_on_termination": True}],
    }
    attachments = {"volumeAttachments": [{"volumeId": "old", "device": "/dev/vdb"}]}
    session = SimpleNamespace(server=AsyncMock(return_value=server), get=AsyncMock(return_value=attachments))
    port, volume = await openstack.find_lost_devices(
        session, "id", SimpleNamespace(address=IPv4Address("10.0.0.2")), ()
    )
    assert port.startswith("port in the network san (10.1.0.2)") and volume.startswith("volume old; Nova deletes it")


def test_plan_names_what_was_attached_in_scaleway(tmp_path, monkeypatch, lost_in_replacement):
    topology = small_cluster("scaleway")
    topology["nodes"][1] |= {"ephemeral": {"size": 100}}
    stack, describe = deploy(topology, tmp_path), scaleway_objects._server

    def with_additions(*arguments):
        server = describe(*arguments)
        server["volumes"]["9"] = {"id": "pvc"}
        server["private_nics"].append({"id": "second", "private_network_id": "san"})
        return server | {"public_ips": [{"address": "192.0.2.2"}]}

    monkeypatch.setattr(scaleway_objects, "_server", with_additions)
    lost = lost_in_replacement(stack, topology, "Server")
    assert lost == ["volume fr-par-1/pvc", "NIC in the private network san", "public address 192.0.2.2"]
