"""Replay what pulumi-proxmoxve did against the API code of Proxmox VE."""

import asyncio
from contextlib import contextmanager

from talos_stacks.simulator.fake_providers.proxmoxve import power, provider
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.components import every_key
from tests.components.platforms import sites
from tests.components.platforms.deployment import Deployment
from tests.e2e.support.small import small_cluster
from tests.simulator.fake_providers.proxmox import TOKEN
from tests.topology.stacks import valid

PACKAGE = "proxmoxve"
SECRETS = {"apiToken": TOKEN}
ASSIGNED = (
    "file:File.size",
    "vmLegacy:VmLegacy.smbios.uuid",
    *(f"vmLegacy:VmLegacy.{path}" for path in ("disks.pathInDatastore", "macAddresses", "networkDevices.macAddress")),
)
_AGENT_DATA = "an import asks the guest agent for addresses, which the program never reads"
DIFFERENCES = {
    "Import vmLegacy:VmLegacy.*Addresses": _AGENT_DATA,
    "Import vmLegacy:VmLegacy.networkInterfaceNames": _AGENT_DATA,
    "Update vmLegacy:VmLegacy.*Addresses": _AGENT_DATA,
    "Invoke getDatastores:getDatastores.datastores*": "the recorded host has other datastores than the fake's default",
    "Invoke getVmsLegacy:getVmsLegacy.vms*": "the recorded host also had the VMs of another stack",
    "Invoke get*Legacy.id": "a random value",
    "Invoke getVm:getVm.[ct]*": "the program reads no CPU, CD-ROM or tags from it",
    "Invoke getVm:getVm.status": "Talos shut the VM down, which is not among the plugin's calls",
}
UNDECLARED = {schema.token for schema in (provider.FILE_LEGACY, provider.PCI, provider.PCI_LEGACY)}
UNRECORDED = ("file:File.uploadTimeout",)
"""The inputs that the next recording must add. The fake follows the provider's schema for them."""


@contextmanager
def _proxmox(site):
    with Store(site.path).transaction() as state:
        yield state


def _attach_csi_disk(site, _):
    with _proxmox(site) as state:
        disk = {"interface": "scsi9", "datastoreId": "local-lvm", "pathInDatastore": "vm-9999-pvc-1", "size": 1}
        state["vms"]["131"]["has"]["disks"].append(disk)


def _detach_csi_disk(site, _):
    with _proxmox(site) as state:
        assert state["vms"]["131"]["has"]["disks"].pop()["interface"] == "scsi9"


def _drift(site, _):
    with _proxmox(site) as state:
        state["files"].clear()
        state["vms"]["131"]["has"] |= {"tags": ["other"], "onBoot": False}
        state["vms"]["131"]["has"]["memory"]["dedicated"] = 2048


def _delete_vm(site, _):
    with _proxmox(site) as state:
        del state["vms"]["140"]


def _take_host_down(site, _):
    asyncio.run(power.take_down(Store(site.path), site.machines, "pve2"))


BEFORE = {
    "life/03-foreign-disk": _attach_csi_disk,
    "life/05-add-volumes": _detach_csi_disk,
    "life/08-drift": _drift,
    "life/11-deleted-vm": _delete_vm,
    "migrate/05-host-down": _take_host_down,
}


def site(scenario, folder):
    result = sites.Site("proxmox", folder)
    if scenario == "adopt":
        _create_unmanaged_vms(result)
    return result


def _create_unmanaged_vms(site):
    """Create the VMs with the program, and then give them settings that the web interface would."""
    cluster = small_cluster("proxmox") | {"name": "home", "manifests": {}}
    cluster["images"] = {"default": {"extensions": ["siderolabs/qemu-guest-agent"]}}
    cluster["network"] = {"nodes": "192.168.1.0/24", "gateway": "192.168.1.1", "nameservers": ["192.168.1.1"]}
    for node, address in zip(cluster["nodes"], (121, 131), strict=True):
        node |= {"name": f"home-{node['role']}-01", "address": f"192.168.1.{address}", "cores": 4, "memory": 8192}
    node |= {"tpm": True, "volumes": {"aa": {"slot": 1, "size": 4}}, "networkDevices": [{"bridge": "vmbr1"}]}
    Deployment(site).up(cluster)
    with _proxmox(site) as state:
        state["pools"].clear()
        for vm in state["vms"].values():
            vm["pool"] = None
            vm["has"] |= {
                "bootOrders": ["scsi0", "ide0"],
                "onBoot": False,
                "poolId": "",
                "serialDevices": [],
                "tags": [],
            }
        state["vms"]["131"]["has"]["disks"][1] |= {
            "backup": False,
            "discard": "ignore",
            "iothread": False,
            "ssd": False,
        }


def stacks():
    everything = {key: value for key, value in every_key.stack("proxmox").items() if key != "bootstrap"}
    secrets = sites.SECRETS | dict.fromkeys(("gitopsKey", "diskPassphrase"), "key")
    for cluster in (everything, valid("ipv6-on-proxmox")):
        yield {"cluster": cluster | {"secrets": {"generate": True}}, "secrets": secrets}
