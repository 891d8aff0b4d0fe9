"""What becomes of a stack on Proxmox VE."""

from typing import Any

from google.protobuf.json_format import MessageToDict

from components.nodes.base import PlatformArgs
from components.nodes.proxmox.platform import elsewhere
from talos_stacks.topology import load
from tests.components.mocked import registered, requests
from tests.topology.stacks import valid

SECRETS = {"proxmoxApiToken": "root@pam!talos=4d46348e-69fd-4d16-9dc3-9d67ce5e1f09"}


def downloads(**platform: object) -> dict[str, str]:
    """Which host downloads which image, on a stack with nodes on three hosts."""

    def edit(raw: Any) -> None:
        raw["platform"] |= platform
        third = {"name": "worker-02", "role": "worker", "address": "192.168.1.132", "cores": 4, "memory": 8192}
        raw["nodes"] = [*raw["nodes"], third | {"host": "pve3"}]
        raw["nodes"][1]["host"] = "pve2"

    found = registered(valid(edit=edit), secrets=SECRETS)
    return {
        name.partition("-talos-")[0]: str(each["nodeName"]) for (kind, name), each in found.items() if kind == "File"
    }


def test_each_host_downloads_its_own_image() -> None:
    assert downloads(imageDatastore="local") == {"pve": "pve", "pve2": "pve2", "pve3": "pve3"}


def test_hosts_that_share_a_datastore_download_an_image_once() -> None:
    assert downloads(imageDatastore="nfs", sharedDatastores=["nfs"]) == {"nfs": "pve"}


def test_a_machine_has_a_tpm_where_it_is_asked_for() -> None:
    def edit(raw: Any) -> None:
        raw["nodes"][1]["tpm"] = True

    found = registered(valid(edit=edit), secrets=SECRETS)
    given = {name: each.get("tpmState") for (kind, name), each in found.items() if kind == "VmLegacy"}
    assert [each for each in given.values() if each] == [{"datastoreId": "local-lvm", "version": "v2.0"}]


def test_a_machine_has_more_interfaces_behind_the_first() -> None:
    def edit(raw: Any) -> None:
        raw["platform"]["vlan"] = 20
        raw["nodes"][1]["networkDevices"] = [{"bridge": "vmbr1", "mac": "bc:24:11:00:00:02"}, {"vlan": 40}]

    found = registered(valid(edit=edit), secrets=SECRETS)
    assert found["VmLegacy", "worker-01"]["networkDevices"] == [
        {"bridge": "vmbr0", "vlanId": 20},
        {"bridge": "vmbr1", "macAddress": "BC:24:11:00:00:02"},
        {"bridge": "vmbr0", "vlanId": 40},
    ]


def test_another_firmware_is_another_machine_and_another_host_is_not() -> None:
    def edit(raw: Any) -> None:
        raw["nodes"][1]["bios"] = "seabios"

    asked = requests(valid(edit=edit), secrets=SECRETS, preview=True)["VmLegacy", "worker-01"]
    inputs: Any = MessageToDict(asked.object)
    assert inputs["bios"] == "seabios" and "efiDisk" not in inputs
    assert list(asked.replaceOnChanges) == ["bios"] and "nodeName" in asked.ignoreChanges


def test_a_machine_that_was_moved_is_named_with_its_host() -> None:
    def vm(name: str, host: str) -> dict[str, Any]:
        kind = "proxmoxve:index/vmLegacy:VmLegacy"
        return {"urn": f"urn:pulumi:demo::talos-stacks::{kind}::{name}", "type": kind, "outputs": {"nodeName": host}}

    args = PlatformArgs(load(valid()), {}, {}, state=[vm("cp-01", "pve"), vm("worker-01", "pve2"), vm("gone", "pve3")])
    (line,) = elsewhere(args)
    assert line.startswith("the VM of worker-01 is on pve2, and not on pve as the stack file says: it stays there")


def test_the_cloud_init_drive_has_the_addresses_and_gateways_of_both_families() -> None:
    def edit(raw: Any) -> None:
        network = {"nodes": ["192.168.1.0/24", "fd00:1::/64"], "gateway": ["192.168.1.1", "fe80::1"]}
        raw["network"] |= network
        raw["nodes"][1]["address"] = ["192.168.1.131", "fd00:1::131"]

    found = registered(valid(edit=edit), secrets=SECRETS)
    configs = [found["VmLegacy", name]["initialization"]["ipConfigs"][0] for name in ("cp-01", "worker-01")]
    ipv4 = {"address": "192.168.1.131/24", "gateway": "192.168.1.1"}
    assert [set(each) for each in configs] == [{"ipv4"}, {"ipv4", "ipv6"}]
    assert configs[1] == {"ipv4": ipv4, "ipv6": {"address": "fd00:1::131/64", "gateway": "fe80::1"}}


def test_the_cloud_init_drive_of_a_vm_with_ipv6_alone_has_no_ipv4() -> None:
    found = registered(valid("ipv6-on-proxmox"), secrets=SECRETS)
    configs = [found["VmLegacy", name]["initialization"]["ipConfigs"][0] for name in ("cp-01", "worker-01")]
    assert configs == [{"ipv6": {"address": f"fd00:1::{end}/64"}} for end in (121, 131)]
