"""The resources of a cluster on Proxmox VE."""

from typing import Any

import pulumi
import pytest
from google.protobuf.json_format import MessageToDict
from talos_stacks.components.nodes.base import PlatformArgs
from talos_stacks.components.nodes.proxmox.platform import describe_migrated_vms

from talos_stacks.topology import load
from tests.components.mocked import registered, requests
from tests.topology.stacks import valid

pytestmark = pytest.mark.slow

SECRETS = {"proxmoxApiToken": "root@pam!talos=4d46348e-69fd-4d16-9dc3-9d67ce5e1f09"}


def downloads(**platform: object) -> dict[str, str]:
    """Return the host that downloads each image, for a cluster with nodes on three hosts."""

    def edit(raw: Any) -> None:
        raw["platform"] |= platform
        third = {"name": "worker-02", "role": "worker", "address": "192.168.1.132", "cores": 4, "memory": 8192}
        raw["nodes"] = [*raw["nodes"], third | {"host": "pve3"}]
        raw["nodes"][1]["host"] = "pve2"

    resources = registered(valid(edit=edit), secrets=SECRETS)
    return {
        name.partition("-talos-")[0]: str(inputs["nodeName"])
        for (kind, name), inputs in resources.items()
        if kind == "File"
    }


def test_each_host_downloads_its_own_image() -> None:
    assert downloads(imageDatastore="local") == {"pve": "pve", "pve2": "pve2", "pve3": "pve3"}


def test_shared_datastore_downloads_image_once() -> None:
    assert downloads(imageDatastore="nfs", sharedDatastores=["nfs"]) == {"nfs": "pve"}


def test_vm_has_tpm_only_when_configured() -> None:
    def edit(raw: Any) -> None:
        raw["nodes"][1]["tpm"] = True

    resources = registered(valid(edit=edit), secrets=SECRETS)
    tpms = {name: inputs.get("tpmState") for (kind, name), inputs in resources.items() if kind == "VmLegacy"}
    assert [tpm for tpm in tpms.values() if tpm] == [{"datastoreId": "local-lvm", "version": "v2.0"}]


def test_additional_interfaces_follow_the_primary() -> None:
    def edit(raw: Any) -> None:
        raw["platform"]["vlan"] = 20
        raw["nodes"][1]["networkDevices"] = [{"bridge": "vmbr1", "mac": "bc:24:11:00:00:02"}, {"vlan": 40}]

    resources = registered(valid(edit=edit), secrets=SECRETS)
    assert resources["VmLegacy", "worker-01"]["networkDevices"] == [
        {"bridge": "vmbr0", "vlanId": 20},
        {"bridge": "vmbr1", "macAddress": "BC:24:11:00:00:02"},
        {"bridge": "vmbr0", "vlanId": 40},
    ]


def test_firmware_change_replaces_vm_but_host_change_does_not() -> None:
    def edit(raw: Any) -> None:
        raw["nodes"][1]["bios"] = "seabios"

    request = requests(valid(edit=edit), secrets=SECRETS, preview=True)["VmLegacy", "worker-01"]
    inputs: Any = MessageToDict(request.object)
    assert inputs["bios"] == "seabios" and "efiDisk" not in inputs
    assert list(request.replaceOnChanges) == ["bios"] and "nodeName" in request.ignoreChanges


def test_migrated_vm_is_reported_with_its_host() -> None:
    def vm(name: str, host: str) -> dict[str, Any]:
        kind = "proxmoxve:index/vmLegacy:VmLegacy"
        return {"urn": f"urn:pulumi:demo::talos-stacks::{kind}::{name}", "type": kind, "outputs": {"nodeName": host}}

    state = [vm("cp-01", "pve"), vm("worker-01", "pve2"), vm("gone", "pve3")]
    args = PlatformArgs(load(valid()), {}, {}, pulumi.Config("talos-stacks"), state)
    (line,) = describe_migrated_vms(args)
    assert line.startswith("the VM of worker-01 is on pve2, but the stack file says pve; it is not moved")


def test_cloud_init_configures_dual_stack_addresses_and_gateways() -> None:
    def edit(raw: Any) -> None:
        network = {"nodes": ["192.168.1.0/24", "fd00:1::/64"], "gateway": ["192.168.1.1", "fe80::1"]}
        raw["network"] |= network
        raw["nodes"][1]["address"] = ["192.168.1.131", "fd00:1::131"]

    resources = registered(valid(edit=edit), secrets=SECRETS)
    configs = [resources["VmLegacy", name]["initialization"]["ipConfigs"][0] for name in ("cp-01", "worker-01")]
    ipv4 = {"address": "192.168.1.131/24", "gateway": "192.168.1.1"}
    assert [set(config) for config in configs] == [{"ipv4"}, {"ipv4", "ipv6"}]
    assert configs[1] == {"ipv4": ipv4, "ipv6": {"address": "fd00:1::131/64", "gateway": "fe80::1"}}


def test_cloud_init_omits_ipv4_for_ipv6_only_vm() -> None:
    resources = registered(valid("ipv6-on-proxmox"), secrets=SECRETS)
    configs = [resources["VmLegacy", name]["initialization"]["ipConfigs"][0] for name in ("cp-01", "worker-01")]
    assert configs == [{"ipv6": {"address": f"fd00:1::{end}/64"}} for end in (121, 131)]
