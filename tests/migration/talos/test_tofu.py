"""Adoption of the VMs in an OpenTofu state. Values that the state lacks become blanks."""

import json
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.cli.main import main
from talos_stacks.machineconfig.disk_settings import slot_expression
from tests.documents import document
from tests.migration.talos.clusters import MACHINES, NAME, VIP_ON_DHCP, ExampleCluster, configurations
from tests.migration.talos.tofu_states import TEXTS, UUID, Resources, imported, proxmox_vm, resource_id

pytestmark = pytest.mark.slow


def test_proxmox_vms_are_adopted(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    vms = [
        {
            "vm_id": 500 + number,
            "node_name": "pve2" if name == "worker-1" else "pve1",
            "name": name,
            "bios": "ovmf",
            "cpu": [{"cores": 4, "type": "host"}],
            "memory": [{"dedicated": 8192}],
            "disk": [{"interface": "scsi0", "size": 40, "datastore_id": "ceph"}],
            "network_device": [{"bridge": "vmbr1", "vlan_id": 20}],
        }
        for number, name in enumerate(TEXTS)
    ]
    result = imported({"proxmox_virtual_environment_vm": vms}, tmp_path, capsys)
    expected = {"kind": "proxmox", "endpoint": None, "host": "pve1", "datastore": "ceph", "bridge": "vmbr1", "vlan": 20}
    assert result["cluster"]["platform"] == expected and result["blanks"] == ["platform.endpoint"]
    assert [(node["vmId"], node["adopt"], node.get("host")) for node in result["nodes"].values()] == [
        (500, True, None),
        (501, True, None),
        (502, True, "pve2"),
    ]


@pytest.mark.parametrize("selector", ['disk.dev_path == "/dev/sdb"', "disk.size < 100u * GiB", slot_expression(1)])
def test_proxmox_settings_are_written_or_listed(selector, tmp_path, capsys):
    disks = [
        {"interface": "scsi2", "size": 437, "datastore_id": "hdd", "cache": "none"},
        {"interface": "scsi0", "size": 5, "datastore_id": "tank", "cache": "writeback", "backup": False},
        {"interface": "scsi1", "size": 60, "datastore_id": "tank", "cache": "writeback"},
        {"interface": "scsi9", "size": 1, "datastore_id": "tank", "path_in_datastore": "vm-9999-pvc-1"},
    ]
    worker = proxmox_vm(
        "worker-1",
        disk=disks,
        network_device=[{"bridge": "vmbr7", "mac_address": "BC:24:11:00:00:01"}, {"bridge": "vmbr1", "mtu": 9000}],
        on_boot=False,
        smbios=[{"serial": "h=worker-1;i=502"}],
        hostpci=[{"device": "hostpci0", "id": "0000:01:00"}],
        initialization=[{"user_account": [{"password": "hush"}]}],
        from_the_future="hush",
        tags=["k8s"],
    )
    ephemeral = document("VolumeConfig", name="EPHEMERAL", provisioning={"diskSelector": {"match": selector}})
    texts = configurations(ExampleCluster(worker=(ephemeral,)))
    vms = [proxmox_vm("cp-1"), proxmox_vm("cp-2"), worker, proxmox_vm("cp-1") | {"name": "other", "node_name": "pve9"}]
    result = imported({"proxmox_virtual_environment_vm": vms}, tmp_path, capsys, texts)
    common = {"host": "pve1", "datastore": "local-lvm", "bridge": "vmbr0", "vlan": 20}
    assert result["cluster"]["platform"] == {"kind": "proxmox", "endpoint": None, **common}
    assert result["cluster"]["roles"] == {"controlplane": {"nodes": {"cpu": "host", "bios": "seabios"}}}
    assert result["nodes"]["cp-1"].keys().isdisjoint({*common, "cpu", "onBoot", "diskCache"})
    expected = {
        "datastore": "tank",
        "bridge": "vmbr7",
        "vlan": 0,
        "mac": "BC:24:11:00:00:01",
        "networkDevices": [{"bridge": "vmbr1"}],
        "diskSize": 5,
        "diskCache": "writeback",
        "onBoot": False,
        "smbiosSerial": True,
        "ephemeral": {"slot": 1, "size": 60},
        "volumes": {"scsi2": {"slot": 2, "size": 437, "datastore": "hdd", "cache": "none", "filesystem": "none"}},
    }
    assert {key: result["nodes"]["worker-1"].get(key) for key in expected} == expected
    warnings = [warning["message"] for warning in result["warnings"] if "not carried over" in warning["message"]]
    assert warnings == [
        "VM settings of worker-1 are not carried over: the disk scsi9 (1 GiB on tank), disk[1].backup = false,"
        " network_device[1].mtu = 9000, hostpci[0].device, hostpci[0].id, initialization[0].user_account[0].password,"
        " from_the_future",
        "VM settings of worker-1 are not carried over: tags",
    ]
    assert "hush" not in json.dumps(result)


def test_openstack_servers_are_adopted(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    network, subnet, volume = (UUID.format(kind, 0) for kind in "789")
    servers = [
        {
            "id": resource_id("1", name),
            "name": name,
            "region": "RegionOne",
            "availability_zone": "nova",
            "flavor_name": "m1.large",
            "access_ip_v4": address,
            "network": [{"fixed_ip_v4": address, "port": "", "uuid": network}],
            "block_device": [{"destination_type": "volume", "volume_size": 40}] if name == "worker-1" else [],
        }
        for name, (address, _) in MACHINES.items()
    ]
    ports: list[dict[str, Any]] = [
        {
            "id": resource_id("2", name),
            "network_id": network,
            "all_fixed_ips": [address],
            "fixed_ip": [{"subnet_id": subnet, "ip_address": address}],
        }
        for name, (address, _) in MACHINES.items()
        if name != "cp-2"
    ]
    vip = {"id": UUID.format("4", 0), "network_id": network, "all_fixed_ips": ["10.1.0.10"], "fixed_ip": []}
    ports.append(vip)
    resources: Resources = {
        "openstack_compute_instance_v2": servers,
        "openstack_networking_port_v2": ports,
        "openstack_compute_volume_attach_v2": [{"instance_id": resource_id("1", "worker-1"), "volume_id": volume}],
    }
    result = imported(resources, tmp_path, capsys, configurations(VIP_ON_DHCP))
    assert result["cluster"]["platform"] == {
        "kind": "openstack",
        "authUrl": None,
        "region": "RegionOne",
        "applicationCredential": None,
        "network": {"id": network, "subnet": subnet},
        "vipPort": vip["id"],
    }
    assert result["cluster"]["network"]["vip"] == "10.1.0.10"
    assert {name: (node["adopt"], node["port"]) for name, node in result["nodes"].items()} == {
        "cp-1": (resource_id("1", "cp-1"), resource_id("2", "cp-1")),
        "cp-2": (resource_id("1", "cp-2"), None),
        "worker-1": (resource_id("1", "worker-1"), resource_id("2", "worker-1")),
    }
    assert result["nodes"]["worker-1"]["bootVolume"] == {"size": 40}
    platform_blanks = ["platform.authUrl", "platform.applicationCredential"]
    assert result["blanks"] == ["network.gateway", *platform_blanks, "nodes[1].port", "nodes[2].volumes"]
    file = result["files"]["Pulumi.imported.yaml"]
    assert f"openstack port list --server {resource_id('1', 'cp-2')}" in file
    assert f"with its id as `adopt`: {volume}" in file


def test_scaleway_instances_are_adopted(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    project, network = (UUID.format(kind, 0) for kind in "78")
    servers = [
        {
            "id": f"fr-par-1/{resource_id('1', name)}",
            "name": name,
            "type": "PRO2-XS",
            "zone": "fr-par-1",
            "project_id": project,
            "root_volume": [{"size_in_gb": 20, "volume_type": "sbs_volume"}],
            "additional_volume_ids": [],
            "private_network": [{"pn_id": f"fr-par/{network}", "pnic_id": f"fr-par-1/{resource_id('2', name)}"}],
            "private_ips": [{"id": resource_id("3", name), "address": address}],
        }
        for name, (address, _) in MACHINES.items()
    ]
    resources: Resources = {
        "scaleway_instance_server": servers,
        "scaleway_vpc_public_gateway_ip": [{"address": "203.0.113.10"}],
    }
    result = imported(resources, tmp_path, capsys, configurations(ExampleCluster(own=(NAME,))))
    assert result["cluster"]["platform"] == {
        "kind": "scaleway",
        "project": project,
        "zone": "fr-par-1",
        "privateNetwork": network,
        "gateway": {"address": "203.0.113.10"},
    }
    assert result["blanks"] == []
    for name, node in result["nodes"].items():
        assert node["adopt"] == {
            "id": resource_id("1", name),
            "privateNic": resource_id("2", name),
            "address": resource_id("3", name),
        }


def test_state_without_matching_vms_is_rejected(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    applied = [{"attributes": {"node": "10.1.0.11", "machine_configuration": TEXTS["cp-1"]}}]
    resources = [{"type": "talos_machine_configuration_apply", "name": "this", "instances": applied}]
    (tmp_path / "state.json").write_text(json.dumps({"resources": resources}))
    arguments = ["import", "tofu", str(tmp_path / "state.json"), "--name", "imported", "--adopt"]
    assert main(arguments) == 1
    assert "has none of openstack_compute_instance_v2, " in capsys.readouterr().err
    other = {"name": "bastion", "access_ip_v4": "10.1.0.9"}
    resources.append({"type": "openstack_compute_instance_v2", "name": "bastion", "instances": [{"attributes": other}]})
    (tmp_path / "state.json").write_text(json.dumps({"resources": resources}))
    assert main(arguments) == 1
    assert "no openstack_compute_instance_v2 with the name or address of cp-1" in capsys.readouterr().err
