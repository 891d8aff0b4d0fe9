"""Classify changes to a VM: replacement, reboot or live update.

As in ``vmUpdate`` of the real provider, network devices, names and tags change live, and a disk is added, detached and
grown live. Any change to the memory, the CPU or the guest agent's settings powers the VM off.
"""

from talos_stacks.simulator.fake_providers.proxmoxve.errors import ApiError
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.values import Properties, Value

_LIVE = frozenset(
    {"description", "onBoot", "tags", "name", "protection", "networkDevices", "smbios", "startup", "poolId"}
    | {"hookScriptFileId", "hotplug", "migrate", "nodeName", "macAddresses", "purgeOnDestroy", "stopOnDestroy"}
    | {"deleteUnreferencedDisksOnDestroy", "reboot", "rebootAfterUpdate", "started", "template", "ipv4Addresses"}
    | {"ipv6Addresses", "networkInterfaceNames", "timeoutClone", "timeoutCreate", "timeoutMigrate", "timeoutMoveDisk"}
    | {"timeoutReboot", "timeoutShutdownVm", "timeoutStartVm", "timeoutStopVm"}
)
_CLOUD_INIT_FILES = ("vendorDataFileId", "userDataFileId", "networkDataFileId", "metaDataFileId", "type")


def replacements(state: Properties, planned: Properties, changed: list[str]) -> list[str]:
    """Return the changed properties that replace the VM."""
    names: set[str] = {"vmId", "clone", "amdSev"} & set(changed)
    if "nodeName" in changed and planned.get("migrate") is not True:
        names.add("nodeName")
    if any(get(state, "initialization", name) != get(planned, "initialization", name) for name in _CLOUD_INIT_FILES):
        names.add("initialization")
    if _both_differ(state, planned, "tpmState", "version"):
        names.add("tpmState")
    if _both_differ(state, planned, "efiDisk", "type"):
        names.add("efiDisk")
    before, after = _disks(state), _disks(planned)
    if any(before[name].get("fileId") != after[name].get("fileId") for name in before.keys() & after.keys()):
        names.add("disks")
    return [name for name in changed if name in names]


def needs_reboot(changed: list[str]) -> list[str]:
    """Return the changed properties that take effect only after a reboot. ``vm_disks`` decides for the disks."""
    return sorted(name for name in changed if name not in _LIVE and name != "disks")


def check_update(state: Properties, planned: Properties) -> None:
    """Raise ProviderError for a change that Proxmox VE cannot make to an existing VM."""
    if state.get("template") is True and planned.get("template") is not True:
        raise ProviderError("cannot convert a template back to a regular VM")
    before, after = _disks(state), _disks(planned)
    for interface in before.keys() & after.keys():
        old, new = before[interface].get("size", 8), after[interface].get("size", 8)
        if new < old:
            raise ProviderError(f"disk resize failed: {interface} cannot shrink from {old} to {new} GiB")


def check_host(resource_id: str, host: str | None, state_host: str) -> None:
    """Raise Proxmox VE's error if the VM is gone, or has moved to another host than the one in the Pulumi state."""
    if host != state_host:
        file = f"nodes/{state_host}/qemu-server/{resource_id}.conf"
        raise ApiError(f"Configuration file '{file}' does not exist")


def _disks(properties: Properties) -> dict[str, Properties]:
    return {str(disk.get("interface")): disk for disk in get(properties, "disks", default=[])}


def _both_differ(state: Properties, planned: Properties, *path: str) -> bool:
    old: Value = get(state, *path)
    new: Value = get(planned, *path)
    return old is not None and new is not None and old != new
