"""What Proxmox VE knows of a virtual machine: numbers, addresses, and what it refers to."""

import hashlib
import uuid
from collections import Counter
from typing import Any

from talos_stacks.simulator.fake_providers.proxmoxve import site
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.store import State
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_AGENT = "siderolabs/qemu-guest-agent"
_DATASTORE = "local-lvm"
"""Where the provider puts a disk that does not say it."""
_DISKS_BESIDE = ("efiDisk", "tpmState", "initialization")
"""What else of a machine is a disk: its UEFI variables, the state of its TPM, its cloud-init drive."""
_PROVIDERS_OWN = frozenset(
    {"deleteUnreferencedDisksOnDestroy", "migrate", "purgeOnDestroy", "reboot", "rebootAfterUpdate", "stopOnDestroy"}
)
_CONFIG = ("initialization", "ipConfigs", 0)
#: What is known of the network inside a machine without a guest agent.
UNSEEN: Properties = {"ipv4Addresses": [], "ipv6Addresses": [], "networkInterfaceNames": []}


def number(planned: Properties, state: State) -> int:
    """Return the number that is asked for, or the next free one; raises for one that is taken."""
    given = planned["vmId"]
    if given is UNKNOWN or given == -1:
        return next(number for number in range(100, 1_000_000) if str(number) not in state["vms"])
    if str(given) in state["vms"]:
        owner = state["vms"][str(given)]
        message = f"unable to create VM {given} - VM {given} already exists on node '{owner['node']}'"
        raise ProviderError(f"received an HTTP 500 response - Reason: {message} (it is {owner['name']})")
    return int(given)


def refuse_missing(made: Properties, number: int, state: State) -> None:
    """Raise for a pool or datastore that is not there or does not fit, and a PCI device that is not free."""
    pool, node = made.get("poolId"), made["nodeName"]
    if pool and pool not in state["pools"]:
        raise ProviderError(f"received an HTTP 500 response - Reason: pool '{pool}' does not exist")
    disks = {f"disks[{index}]": disk for index, disk in enumerate(get(made, "disks", default=[]))}
    for what, disk in {**disks, **{name: made[name] for name in _DISKS_BESIDE if made.get(name)}}.items():
        site.refuse_disk(node, disk.get("datastoreId", _DATASTORE), what)
    others = [facts for other, facts in state["vms"].items() if other != str(number) and facts["node"] == node]
    wanted = Counter(device.get("mapping") for device in get(made, "hostpcis", default=[]))
    for name in filter(None, wanted):
        taken = sum(facts["mappings"].count(name) for facts in others)
        devices = state["pci"][name]["devices"] if name in state["pci"] else site.devices(name)
        # Of one made by hand it is not known how many devices it has, so one machine has all.
        there = (0 if taken else wanted[name]) + taken if devices is None else devices.get(node, 0)
        if there - taken < wanted[name]:
            users = " or ".join(facts["name"] for facts in others if name in facts["mappings"])
            elsewhere = ", ".join(sorted(devices or ())) or "no host"
            reason = f"{users} uses it" if users else f"it has too few there, and is mapped on {elsewhere}"
            raise ProviderError(f"PCI mapping '{name}' has no free device on {node} for VM {made['name']}: {reason}")


def boot_image(made: Properties, state: State) -> dict[str, Any] | None:
    """Return what is known of the Talos image the machine boots; raises for a file that nothing downloaded."""
    found = None
    sources = [(disk.get("importFrom") or disk.get("fileId"), "disks") for disk in get(made, "disks", default=[])]
    sources.append((get(made, "cdrom", "fileId"), "cdrom"))
    for source, where in sources:
        if not source or source in ("none", "cdrom"):
            continue
        datastore = source.partition(":")[0]
        site.refuse_unfit(made["nodeName"], datastore, source.partition(":")[2].partition("/")[0], where)
        holder = site.holder(made["nodeName"], datastore)
        known = state["files"].get(f"{holder}/{source}")
        if known is None:
            raise ProviderError(f"{where}: volume '{source}' does not exist on node {made['nodeName']}")
        if where == "disks" and ":iso/" in source:
            raise ProviderError(f"{where}: '{source}' cannot be imported: its content type is iso, not import")
        found = found or (known if "schematic" in known else None)
    return found


def facts(planned: Properties) -> Properties:
    """Fill in what Proxmox VE and the guest agent tell of a machine."""
    name = planned["name"] if planned["name"] is not UNKNOWN else f"VM {planned['vmId']}"
    devices = get(planned, "networkDevices", default=[])
    digest = hashlib.sha256(f"{planned['nodeName']}/{planned['vmId']}".encode()).hexdigest()
    # bc:24:11 is the prefix of Proxmox Server Solutions, from which Proxmox VE takes its addresses.
    made = [f"BC:24:11:{digest[n : n + 2]}:{digest[n + 2 : n + 4]}:{digest[n + 4 : n + 6]}".upper() for n in range(32)]
    macs = [device.get("macAddress") or made[index] for index, device in enumerate(devices)]
    ipv4, ipv6 = (
        [str(address).partition("/")[0] for address in [get(planned, *_CONFIG, family, "address")] if address]
        for family in ("ipv4", "ipv6")
    )
    agent = get(planned, "agent", "enabled") is True and planned["started"] is True
    return {
        **planned,
        "name": name,
        "macAddresses": macs,
        "ipv4Addresses": [["127.0.0.1"], ipv4] if agent else [],
        "ipv6Addresses": [["::1"], ipv6] if agent else [],
        "networkInterfaceNames": ["lo", "eth0"] if agent else [],
    }


def waits_in_vain(made: Properties, image: dict[str, Any]) -> bool:
    """Tell whether the provider would wait for a guest agent that the image does not hold."""
    extensions = image.get("extensions")
    return get(made, "agent", "enabled") is True and extensions is not None and _AGENT not in extensions


def machine_uuid(made: Properties) -> str:
    """Return the SMBIOS UUID, the same for the same number on the same host."""
    given = get(made, "smbios", "uuid")
    return str(given or uuid.uuid5(uuid.NAMESPACE_DNS, f"{made['vmId']}.{made['nodeName']}.proxmox.lab"))


def record(made: Properties) -> dict[str, Any]:
    """Return what the pretended Proxmox VE remembers of a machine."""
    mappings = [device["mapping"] for device in get(made, "hostpcis", default=[]) if device.get("mapping")]
    running = made["started"] is True and made["template"] is not True
    facts = {"node": made["nodeName"], "name": made["name"], "pool": made.get("poolId"), "mappings": mappings}
    return {**facts, "running": running, "machine": False, "uuid": machine_uuid(made), "has": _kept(made)}


def _kept(made: Properties) -> Properties:
    """Return what Proxmox VE itself can tell of a machine later: neither where its disks came from, nor how the
    provider is to treat it."""
    own = {name: value for name, value in made.items() if name not in _PROVIDERS_OWN and not name.startswith("timeout")}
    disks = [{key: value for key, value in disk.items() if key != "importFrom"} for disk in made.get("disks") or []]
    return {**own, "disks": disks}
