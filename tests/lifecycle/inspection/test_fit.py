"""What the hardware check accepts on a new machine: the data on its disks, and the carrier of its ports."""

from ipaddress import ip_address
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.clients.talos.gen.resources_pb2 import DiscoveredVolumeSpec as Content
from talos_stacks.clients.talos.hardware import read_hardware
from talos_stacks.lifecycle.inspection import fit
from talos_stacks.lifecycle.inspection.fit import DISK_DATA, data_fault
from talos_stacks.lifecycle.inspection.links import carrier_faults
from talos_stacks.topology import load
from tests.documents import document
from tests.e2e.support.small import small_cluster
from tests.lifecycle.inspection.support import GIB, config, hardware, interfaces, ports, problems
from tests.simulator.machine.devices import ENCRYPTION, volume
from tests.topology.samples import cloud_cluster

MAIN = "version: v1alpha1\nmachine: {type: worker, install: {disk: /dev/vda}}"
ADDRESS = {"addresses": ["10.0.0.2/24"]}


def whole(name, disk="/dev/vda"):
    return [Content(dev_path=disk, name=name)]


def partitions(formats, size=0):
    return whole("gpt") + [
        Content(dev_path=f"/dev/vda{number}", parent_dev_path="/dev/vda", partition_label=label, name=name, size=size)
        for number, (label, name) in enumerate(formats.items(), 1)
    ]


@pytest.fixture
def errors(monkeypatch):
    async def check(contents, *documents, system_disk="", waivers=(), main=MAIN, cluster=None, client=None, **options):
        monkeypatch.setattr(fit, "read_hardware", AsyncMock(return_value=hardware(system_disk, contents)))
        topology = load((cluster or small_cluster("bare-metal")) | {"waivers": [*waivers]})
        text = "\n---\n".join((main, *documents))
        client = client or AsyncMock(**{"version.return_value.platform": topology.platform.talos_platform})
        result = await fit.check_fit(client, topology, topology.nodes[1], text, **options)
        return "\n".join(problems(result.errors))

    return check


@pytest.mark.parametrize(
    "contents",
    [
        *map(whole, ("bluestore", "lvm2-pv", "iso9660", "luks", "mbr")),
        *map(partitions, ({"EFI": "vfat", "root": "ext4"}, {"": ""}, {"u-local": "xfs"})),
        *map(partitions, ({"LOG": "zfs"}, {"EFI": "vfat", "STATE": "lvm2-pv"})),
    ],
)
async def test_data_on_the_install_disk_blocks(errors, contents):
    assert "which the installation would erase" in await errors(contents)


async def test_node_without_install_disk_must_run_from_a_disk(errors):
    options = {"cluster": cloud_cluster(), "main": MAIN.replace("vda", "sdz")}
    assert await errors([], system_disk="/dev/vda", **options) == ""
    assert "has booted an ISO" in await errors([], **options)


@pytest.mark.parametrize(("reported", "in_metadata"), [("nocloud", ""), ("", "nocloud")])
async def test_new_machine_must_run_the_platform_of_its_installer(errors, monkeypatch, reported, in_metadata):
    metadata = AsyncMock(return_value={"platformmetadata": specs.PlatformMetadataSpec(platform=in_metadata)})
    monkeypatch.setattr("talos_stacks.clients.talos.hardware.read_specs", metadata)
    client = AsyncMock(**{"version.return_value.platform": reported})
    assert "runs the platform nocloud, and may have no network after metal-installer" in await errors([], client=client)
    assert await errors([], system_disk="/dev/vda", cluster=cloud_cluster("nocloud"), client=client) == ""


@pytest.mark.parametrize("node", [None, "small-controlplane", "small-worker"])
@pytest.mark.parametrize("value", [None, "installDisk", DISK_DATA])
async def test_only_a_waiver_for_that_node_and_fault_allows_erasing(errors, node, value):
    waiver = {"check": "node-fault", "reason": "the pool is gone", "node": node, "value": value}
    is_allowed = not await errors(whole("bluestore"), waivers=[waiver])
    assert is_allowed == ((node, value) == ("small-worker", DISK_DATA))


@pytest.mark.parametrize("system_disk", ["", "/dev/vda"])
@pytest.mark.parametrize("reinstalls", [False, True])
async def test_reset_node_rejoins_on_its_own_disk(errors, system_disk, reinstalls):
    left = partitions({"EFI": "vfat", "BIOS": "", "EPHEMERAL": "luks", "r-osd": "bluestore"})
    left += whole("bluestore", "/dev/sda")
    assert await errors(left, system_disk=system_disk, reinstalls=reinstalls, rejoins=True) == ""


@pytest.mark.parametrize(("label", "name"), [("r-osd", "bluestore"), ("u-longhorn", "xfs")])
async def test_volume_of_an_unknown_installation_blocks_its_wipe(errors, label, name):
    found = partitions({"META": "talosmeta", "EPHEMERAL": "xfs", "s-a": "swap", label: name})
    assert f"/dev/vda has {name}, which" in await errors(found, system_disk="/dev/vda", reinstalls=True)
    assert await errors(found, system_disk="/dev/vda") == ""


async def test_every_disk_that_talos_may_choose_after_a_wipe_is_checked(errors):
    found = partitions({"META": "talosmeta"}) + whole("bluestore", "/dev/sda")
    main = MAIN.replace("disk: /dev/vda", "diskSelector: {type: hdd}")
    assert "/dev/sda has bluestore" in await errors(found, main=main, system_disk="/dev/vda", reinstalls=True)
    assert await errors(found, main=main, system_disk="/dev/vda") == ""


async def test_partitions_that_only_the_kernel_knows_are_an_mbr():
    formats = {"sda": "", "sdb": "", "sdc": "iso9660", "sdd": ""}
    listed = {
        "DiscoveredVolumes": {disk: Content(name=name) for disk, name in formats.items()},
        "BlockDevices": {
            "sda1": specs.DeviceSpec(parent="sda"),
            "sdc1": specs.DeviceSpec(parent="sdc"),
            "sdd1": specs.DeviceSpec(parent="sdd", partition_name="STATE"),
        },
    }

    async def resources(_, kind):
        items = listed.get(kind.partition(".")[0], {})
        return {name: SimpleNamespace(spec=spec.SerializeToString()) for name, spec in items.items()}

    found = await read_hardware(SimpleNamespace(resources=resources))
    assert [item.name for item in found.contents] == ["mbr", "", "iso9660", ""]


async def test_volume_does_not_get_a_disk_that_talos_mistakes_for_blank(errors):
    found = whole("mbr", "/dev/sda")
    assert "Talos would overwrite" in await errors(found, volume("a", 'disk.dev_path == "/dev/sda"'))
    assert "matches 2 disks" in await errors(found, volume("a", "!system_disk"))


@pytest.mark.parametrize(
    ("contents", "blocks"),
    [
        (partitions({"esp": "vfat", "root": "lvm2-pv"}, GIB), False),
        (partitions({"grub": "", "root": "ext4"}, 1 << 20), False),
        (whole("mbr"), False),
        (partitions({"esp": "vfat", "osd": "bluestore"}, GIB), True),
        *((partitions({"": name}, GIB), True) for name in ("xfs", "lvm2-pv", "")),
        (whole("lvm2-pv"), True),
    ],
)
def test_migration_in_place_erases_an_operating_system_but_no_storage_disk(contents, blocks):
    assert data_fault(hardware(contents=contents), "/dev/vda", "a", replaces_system=True).blocks == blocks


async def test_space_of_an_installation_is_free_if_a_wipe_follows(errors):
    full = partitions({"EPHEMERAL": "xfs"}, 12 * GIB)
    volumes = document("VolumeConfig", name="EPHEMERAL", provisioning={"maxSize": "4GiB"}), volume("a", "system_disk")
    assert "0.0 GiB free" in await errors(full, *volumes, system_disk="/dev/vda")
    assert await errors(full, *volumes, system_disk="/dev/vda", reinstalls=True) == ""


def disk_volume(name, serial="NVME1", **values):
    provisioning = {"diskSelector": {"match": f'disk.serial == "{serial}"'}}
    return document("UserVolumeConfig", name=name, volumeType="disk", provisioning=provisioning, **values)


@pytest.mark.parametrize(
    ("volumes", "found", "expected"),
    [
        ([disk_volume("a")], "xfs", ""),
        ([disk_volume("a", encryption=ENCRYPTION)], "luks", ""),
        ([disk_volume("a", filesystem={"type": "ext4"})], "ext4", ""),
        ([disk_volume("a")], "gpt", "/dev/nvme0n1 is formatted as gpt instead of xfs"),
        ([disk_volume("a", encryption=ENCRYPTION)], "xfs", "/dev/nvme0n1 is formatted as xfs instead of luks"),
        ([disk_volume("a", "SYS1")], "", "Talos uses /dev/vda"),
        ([disk_volume("a"), disk_volume("b")], "", "volume u-a uses /dev/nvme0n1"),
    ],
)
async def test_whole_disk_volume_needs_an_unused_disk_of_its_format(errors, volumes, found, expected):
    assert (await errors(whole(found, "/dev/nvme0n1"), *volumes)).rpartition(", but ")[2] == expected


def vlan_on_bond(*members):
    return interfaces({"interface": "bond0", "bond": {"interfaces": members}, "vlans": [{"vlanId": 7, **ADDRESS}]})


ALIASED = config(
    document("LinkAliasConfig", name="net0", selector={"match": 'link.bus_path == "0000:18:00.2"'}),
    document("BondConfig", name="bond0", links=["net0"], addresses=[{"address": "10.0.0.2/24"}]),
)


@pytest.mark.parametrize(
    ("wanted", "blocks"),
    [
        (interfaces({"interface": "eno1", **ADDRESS}, {"interface": "eno2"}), []),
        (interfaces({"interface": "eno2", **ADDRESS}), [True]),
        (vlan_on_bond("eno1", "eno2"), [False]),
        (vlan_on_bond("eno2"), [True]),
        (interfaces({"interface": "bond0", "bond": {"deviceSelectors": [{"driver": "ice"}]}, **ADDRESS}), [False]),
        (ALIASED, [True]),
    ],
)
def test_address_needs_a_port_with_a_carrier_if_any_port_reports_one(wanted, blocks):
    links, address = ports(), ip_address("10.0.0.2")
    assert not list(carrier_faults(wanted, links, address))
    links["eno1"].link_state = True
    assert [fault.blocks for fault in carrier_faults(wanted, links, address)] == blocks
