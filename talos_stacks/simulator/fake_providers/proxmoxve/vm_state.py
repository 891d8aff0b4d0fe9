"""Compute a VM's state in Proxmox VE: its VMID, its addresses and the resources it refers to."""

import base64
import hashlib
import uuid
from collections import Counter
from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers.proxmoxve import site, volumes
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.store import State
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_AGENT = "siderolabs/qemu-guest-agent"
_DATASTORE = "local-lvm"
"""The provider's default datastore for a disk."""
_OTHER_DISKS = ("efiDisk", "tpmState", "initialization")
"""The other properties that need a disk: the UEFI variables, the TPM state and the cloud-init drive."""
_PROVIDER_OPTIONS = frozenset(
    {"deleteUnreferencedDisksOnDestroy", "migrate", "purgeOnDestroy", "reboot", "rebootAfterUpdate", "stopOnDestroy"}
)
_CONFIG = ("initialization", "ipConfigs", 0)
#: The network properties of a VM without a guest agent.
NO_AGENT_DATA: Properties = {"ipv4Addresses": [], "ipv6Addresses": [], "networkInterfaceNames": []}


def allocate_vmid(planned: Properties, state: State) -> int:
    """Return the requested VMID, or the next free one. Raises ProviderError if the requested one is taken."""
    requested = planned["vmId"]
    if requested is UNKNOWN or requested == -1:
        return next(number for number in range(100, 1_000_000) if str(number) not in state["vms"])
    if host := site.containers().get(requested):
        raise site.ApiError(f"unable to create VM {requested} - CT {requested} already exists on node '{host}'")
    if str(requested) in state["vms"]:
        owner = state["vms"][str(requested)]
        message = f"unable to create VM {requested} - VM {requested} already exists on node '{owner['node']}'"
        raise site.ApiError(f"{message} (it is {owner['name']})")
    return int(requested)


def check_references(vm: Properties, state: State) -> None:
    """Raise ProviderError for a missing pool or an unsuitable datastore."""
    pool, node = vm.get("poolId"), vm["nodeName"]
    if pool and pool not in state["pools"]:
        raise site.ApiError(f"pool '{pool}' does not exist")
    for subject, datastore in datastores(vm).items():
        site.check_disk(node, datastore, subject)


def datastores(vm: Properties) -> dict[str, str]:
    """Return the datastore of each property of a VM that needs a disk."""
    disks = {f"disks[{index}]": disk for index, disk in enumerate(get(vm, "disks", default=[]))}
    disks |= {name: vm[name] for name in _OTHER_DISKS if vm.get(name)}
    return {subject: disk.get("datastoreId", _DATASTORE) for subject, disk in disks.items()}


def check_bridges(vm: Properties) -> None:
    for device in get(vm, "networkDevices", default=[]):
        if not site.has_bridge(vm["nodeName"], device["bridge"]):
            raise ProviderError(f"VM start: bridge '{device['bridge']}' does not exist")


def check_start(vm: Properties, state: State) -> None:
    """Raise ProviderError if the host lacks a bridge, memory or a PCI device, as ``vm_start_nolock`` does."""
    node, number = vm["nodeName"], str(vm["vmId"])
    others = [entry for other, entry in state["vms"].items() if other != number and entry["node"] == node]
    others = [entry for entry in others if entry["running"]]
    check_bridges(vm)
    memory = sum(get(each, "memory", "dedicated", default=512) for each in (vm, *(entry["has"] for entry in others)))
    if memory > (site.memory_of(node) or memory):
        raise ProviderError(f"VM start: start failed: QEMU exited with code 1: {node} cannot allocate the memory")
    required = Counter(device.get("mapping") for device in get(vm, "hostpcis", default=[]))
    for name in filter(None, required):
        used = sum(entry["mappings"].count(name) for entry in others)
        devices = state["pci"][name]["devices"] if name in state["pci"] else site.pci_device_counts(name)
        # The size of a manually created mapping is unknown, so assume that one VM uses all of its devices.
        available = (0 if used else required[name]) + used if devices is None else devices.get(node, 0)
        if available - used < required[name]:
            users = " or ".join(entry["name"] for entry in others if name in entry["mappings"])
            elsewhere = ", ".join(sorted(devices or ())) or "no host"
            reason = f"{users} uses it" if users else f"it has too few there, and is mapped on {elsewhere}"
            raise ProviderError(f"PCI mapping '{name}' has no free device on {node} for VM {vm['name']}: {reason}")


def is_cut_off(vm: Properties) -> bool:
    """Return whether the VM's primary network device is on a bridge or VLAN without the node network."""
    device = get(vm, "networkDevices", 0, default={})
    return not site.has_node_network(device.get("bridge", ""), int(device.get("vlanId") or 0))


def boot_image(vm: Properties, state: State) -> dict[str, Any] | None:
    """Return the metadata of the VM's Talos image, if any. Raises ProviderError for a file that was not downloaded."""
    image = None
    sources = [(disk.get("importFrom") or disk.get("fileId"), "disks") for disk in get(vm, "disks", default=[])]
    sources.append((get(vm, "cdrom", "fileId"), "cdrom"))
    for source, where in sources:
        if not source or source in ("none", "cdrom"):
            continue
        datastore = source.partition(":")[0]
        site.check_datastore(vm["nodeName"], datastore, source.partition(":")[2].partition("/")[0], where)
        scope = site.storage_scope(vm["nodeName"], datastore)
        file = state["files"].get(f"{scope}/{source}")
        if file is None:
            raise ProviderError(f"{where}: volume '{source}' does not exist on node {vm['nodeName']}")
        if where == "disks" and ":iso/" in source:
            raise ProviderError(f"{where}: '{source}' cannot be imported: its content type is iso, not import")
        image = image or (file if "schematic" in file else None)
    return image


def with_computed(planned: Properties) -> Properties:
    """Fill in the values that Proxmox VE and the guest agent report."""
    name = planned["name"] if planned["name"] is not UNKNOWN else f"VM {planned['vmId']}"
    devices = get(planned, "networkDevices", default=[])
    digest = hashlib.sha256(f"{planned['nodeName']}/{planned['vmId']}".encode()).hexdigest()
    # BC:24:11 is the OUI of Proxmox Server Solutions, which Proxmox VE uses for generated MAC addresses.
    generated = [
        f"BC:24:11:{digest[n : n + 2]}:{digest[n + 2 : n + 4]}:{digest[n + 4 : n + 6]}".upper() for n in range(32)
    ]
    macs = [device.get("macAddress") or generated[index] for index, device in enumerate(devices)]
    ipv4, ipv6 = (
        [str(address).partition("/")[0] for address in [get(planned, *_CONFIG, family, "address")] if address]
        for family in ("ipv4", "ipv6")
    )
    agent = waits_for_agent(planned) and planned["started"] is True
    return {
        **planned,
        # ``get_unique_tags`` in qemu-server's API drops repeated tags.
        **({"tags": sorted(set(planned["tags"]))} if planned.get("tags") else {}),
        "name": name,
        **({"efiDisk": {"fileFormat": "raw", **planned["efiDisk"]}} if planned.get("efiDisk") else {}),
        **({"initialization": _cloud_init(planned["initialization"])} if planned.get("initialization") else {}),
        **({"smbios": _smbios(planned["smbios"])} if planned.get("smbios") else {}),
        "networkDevices": [{**device, "macAddress": mac} for device, mac in zip(devices, macs, strict=True)],
        "macAddresses": macs if agent or not get(planned, "agent", "enabled") else [],
        "ipv4Addresses": [["127.0.0.1"], ipv4] if agent else [],
        "ipv6Addresses": [["::1"], ipv6] if agent else [],
        "networkInterfaceNames": ["lo", "eth0"] if agent else [],
    }


def _cloud_init(drive: Properties) -> Properties:
    """The provider reads the format from the volume's file name, which a volume on block storage does not have."""
    file_format = drive.get("fileFormat")
    if site.holds_files(drive["datastoreId"]):
        file_format = file_format or "qcow2"
    elif file_format == "qcow2":
        raise site.ApiError("unsupported format 'qcow2'")
    else:
        file_format = ""
    return {"interface": "ide2", "upgrade": True, **drive, "fileFormat": file_format}


def lacks_guest_agent(vm: Properties, image: dict[str, Any]) -> bool:
    """Return whether the provider would wait for a guest agent that the image does not contain."""
    extensions = image.get("extensions")
    return waits_for_agent(vm) and extensions is not None and _AGENT not in extensions


def waits_for_agent(vm: Properties) -> bool:
    """Return whether each create and update ends with a wait for the guest agent (``ReadNetworkValues``)."""
    return get(vm, "agent", "enabled") is True and get(vm, "agent", "waitForIp", "disabled") is not True


def _smbios(block: Properties) -> Properties:
    """``vmGetSMBIOS`` writes a random UUID unless the block has one, also over that of an existing VM."""
    has_uuid = block.get("uuid") not in (None, "", UNKNOWN)
    return block if has_uuid else {**block, "uuid": str(uuid.uuid4())}


def smbios_option(stored: Mapping[str, Any]) -> str:
    """Return the option ``smbios1`` of a VM in the state file."""
    block = stored["has"].get("smbios") or {}
    texts = {name: text for name, text in block.items() if text and name != "uuid"}
    encoded = [f"{name}={base64.b64encode(text.encode()).decode()}" for name, text in texts.items()]
    return ",".join([*(["base64=1"] if encoded else []), *encoded, f"uuid={_smbios_uuid(stored)}"])


def _smbios_uuid(stored: Mapping[str, Any]) -> str:
    """An update can write another UUID than the machine's. A test that changes ``uuid`` means another guest."""
    is_same_guest = stored["uuid"] == stored.get("createdAs", stored["uuid"])
    written = get(stored["has"], "smbios", "uuid")
    return str(written if written and is_same_guest else stored["uuid"])


def store_entry(vm: Properties) -> dict[str, Any]:
    """Return what the VM's entry in the state file takes from its properties."""
    mappings = [device["mapping"] for device in get(vm, "hostpcis", default=[]) if device.get("mapping")]
    summary = {"node": vm["nodeName"], "name": vm["name"], "pool": vm.get("poolId"), "mappings": mappings}
    return {**summary, "has": _importable(vm)}


def new_entry(vm: Properties, image: dict[str, Any] | None) -> dict[str, Any]:
    """Return the entry of a VM that has not started yet. Its UUID is random, unless the inputs have one."""
    given = str(get(vm, "smbios", "uuid") or uuid.uuid4())
    return {**store_entry(vm), "running": False, "machine": False, "uuid": given, "createdAs": given, "image": image}


def reported(stored: Mapping[str, Any], state: Properties, *, running: bool) -> Properties:
    """Return what ``vmReadCustom`` reads. It leaves out some devices unless ``state`` has them, as in an import."""
    has = volumes.with_pending(stored)  # The provider does not ask for the current configuration.
    smbios = {**(has.get("smbios") or {}), "uuid": _smbios_uuid(stored)}
    has_smbios_text = any(text for name, text in smbios.items() if name != "uuid")
    has |= {"name": stored["name"], "smbios": smbios if state.get("smbios") or has_smbios_text else None}
    is_hidden = {
        "cdrom": True,
        "tpmState": has.get("tpmState") == {"datastoreId": _DATASTORE, "version": "v2.0"},
        "watchdog": not get(has, "watchdog", "enabled"),
    }
    unread = {name: None for name in is_hidden if is_hidden[name] and not state.get(name)}
    agent = has.get("agent") and {**has["agent"], "waitForIp": get(state, "agent", "waitForIp")}  # not in the VM
    return {**has, **unread, "agent": agent, "nodeName": stored["node"], "started": running}


def _importable(vm: Properties) -> Properties:
    """Return the properties that an import can read: all but the disks' sources and the provider's own options."""
    importable = {
        name: value for name, value in vm.items() if name not in _PROVIDER_OPTIONS and not name.startswith("timeout")
    }
    disks = [{key: value for key, value in disk.items() if key != "importFrom"} for disk in vm.get("disks") or []]
    return {**importable, "disks": disks}
