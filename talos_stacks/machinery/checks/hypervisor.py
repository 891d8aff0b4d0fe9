"""Validate the documents of Talos's hypervisor: virtual machines, their profiles, storage pools and image libraries."""

import re
from collections.abc import Callable, Sequence
from math import prod

from talos_stacks.machinery.checks.links import LINK_NAME_RULE, is_link_name
from talos_stacks.machinery.checks.problems import (
    Problems,
    Values,
    check_hypervisor_name,
    check_unique,
    millicores_of,
    require_fields,
    size_of,
)
from talos_stacks.machinery.checks.volumes import is_read_only, mountable_volumes
from talos_stacks.machinery.checks.workload_resources import RESERVED_SLICES, check_id_list, check_positive_size, ids_of
from talos_stacks.machinery.configuration import Configuration
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.values import NonStringKeyMap, get
from talos_stacks.machinery.yaml.load import load_first

_CPU_LIMITS = range(10, 175_921_860_445)
"""In millicores. These are the kernel's bounds for a quota per 100 ms."""
_HIGHEST_NUMA_NODE = 16383
_GEOMETRY = ("sockets", "cores", "threads")
_VIDEO_MEMORY = {"vga": [2**n for n in range(10)], "bochs": [2**n for n in range(2, 9)], "virtio": [], "cirrus": []}
"""The sizes in MiB that each model can have."""
_FILE_NAME_LENGTH = 255
_WORD = "[^ /\\\\\t\n\r<>&\"']+"
"""A name that Talos writes into libvirt's XML."""
_POOL_NAME = re.compile("[A-Za-z0-9][A-Za-z0-9_-]{0,62}")
_BACKING_VOLUMES = {"ContentLibraryConfig": ("backing", "volume"), "StoragePoolConfig": ("volume", "name")}


def _check_pool_name(values: Values, key: str, problems: Problems) -> None:
    if not _POOL_NAME.fullmatch(values.get(key, "")):
        problems.error(key, "must be 1 to 63 letters, digits, - and _, and start with a letter or a digit")


def _check_storage_pool(values: Values, problems: Problems) -> None:
    _check_pool_name(values, "name", problems)
    require_fields("volume.name")(values, problems)


def _check_content_library(values: Values, problems: Problems) -> None:
    check_hypervisor_name(values, "name", problems)
    if not re.fullmatch("[A-Za-z0-9-]+", get(values, "backing", "volume") or ""):
        problems.error("backing.volume", "must be the name of a volume")


def _check_virtual_machine(values: Values, problems: Problems) -> None:
    check_hypervisor_name(values, "name", problems)
    if "profile" in values:
        check_hypervisor_name(values, "profile", problems)
    require_fields("powerState", "firmware.type", "cpu.count")(values, problems)
    if get(values, "firmware", "secureBoot", "enabled") and get(values, "firmware", "type") == "bios":
        problems.error("firmware.secureBoot.enabled", "requires the firmware type uefi")
    _check_cpu(values.get("cpu") or {}, problems.nested("cpu"))
    check_positive_size(values.get("memory") or {}, "size", problems.nested("memory"))
    if (numa := get(values, "memory", "numa")) is not None:
        check_id_list(numa, "nodes", problems.nested("memory.numa"), _HIGHEST_NUMA_NODE)
    _check_video(values.get("video") or {}, problems.nested("video"))
    _check_items(values.get("disks", ()), "disks", _check_disk, problems)
    check_unique(values.get("disks", ()), "disks", "bootOrder", problems)
    _check_items(get(values, "networking", "interfaces") or (), "networking.interfaces", _check_interface, problems)
    if (cloud_init := get(values, "guest", "cloudInit")) is not None:
        _check_cloud_init(cloud_init, problems.nested("guest.cloudInit"))


def _check_items(
    items: Sequence[Values], location: str, check: Callable[[Values, Problems], None], problems: Problems
) -> None:
    check_unique(items, location, "name", problems)
    for index, item in enumerate(items):
        own = problems.nested(f"{location}[{index}]")
        check_hypervisor_name(item, "name", own)
        check(item, own)


def _check_cpu(cpu: Values, problems: Problems) -> None:
    if "limit" in cpu and millicores_of(cpu["limit"]) not in _CPU_LIMITS:
        problems.error("limit", f"must be in millicores, from {_CPU_LIMITS[0]}m to {_CPU_LIMITS[-1]}m")
    if cpu.get("slice") in RESERVED_SLICES:
        problems.error("slice", "is reserved; omit it to use the shared CPUs", value=cpu["slice"])
    elif "slice" in cpu:
        check_hypervisor_name(cpu, "slice", problems)
    count, topology = cpu.get("count", 0), cpu.get("topology") or {}
    if any(key in topology for key in _GEOMETRY) and prod(topology.get(key, 0) for key in _GEOMETRY) != count:
        problems.error("topology", "must set sockets, cores and threads, whose product must be count")
    pinning, own = topology.get("pinning") or {}, problems.nested("topology.pinning")
    if "emulator" in pinning:
        check_id_list(pinning, "emulator", own)
    pinned = set()
    for index, pin in enumerate(pinning.get("vcpus", ())):
        if pin.get("vcpu", 0) >= count or pin.get("vcpu", 0) in pinned:
            own.error(f"vcpus[{index}].vcpu", "must be less than cpu.count, and be pinned only once")
        pinned.add(pin.get("vcpu", 0))
        check_id_list(pin, "cpus", own.nested(f"vcpus[{index}]"))


def _check_video(video: Values, problems: Problems) -> None:
    model = video.get("model", "vga")
    if model not in _VIDEO_MEMORY:
        problems.error("model", f"must be one of {', '.join(_VIDEO_MEMORY)}", value=model)
    elif "vramMiB" not in video:
        return
    elif not (sizes := _VIDEO_MEMORY[model]):
        problems.error("vramMiB", f"does not apply to {model}")
    elif video["vramMiB"] not in sizes:
        problems.error("vramMiB", f"must be a power of two from {sizes[0]} to {sizes[-1]}")
    elif "model" not in video:
        problems.warn("vramMiB", "has no effect on arm64 unless model is set")


def _check_disk(disk: Values, problems: Problems) -> None:
    provision, is_cdrom = disk.get("provision") or {}, disk.get("type") == "cdrom"
    if len(provision) != 1:
        problems.error("provision", "must set exactly one of blank, fromImage")
    elif "fromImage" in provision:
        _check_source_image(provision["fromImage"], problems.nested("provision.fromImage"))
    if not is_cdrom or "blank" not in provision:
        _check_pool_name(disk, "pool", problems)
    elif "pool" in disk:
        problems.error("pool", "does not apply to an empty cdrom")
    if is_cdrom:
        for key in (key for key in ("size", "format") if key in disk):
            problems.error(key, "does not apply to a cdrom")
    else:
        check_positive_size(disk, "size", problems)
    if disk.get("bus") == "nvme" or (is_cdrom and disk.get("bus") == "virtio"):
        problems.error("bus", "is not supported for this type of disk", value=disk["bus"])


def _check_source_image(image: Values, problems: Problems) -> None:
    if not re.fullmatch("[A-Za-z0-9-]+", image.get("library", "")):
        problems.error("library", "must be the name of a content library")
    file = image.get("file", "")
    if not re.fullmatch("[^./][^/]*", file) or size_of(file) > _FILE_NAME_LENGTH:
        problems.error("file", f"must be a file name of 1 to {_FILE_NAME_LENGTH} bytes, without a leading dot")
    if "digest" in image and not re.fullmatch("sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128}", image["digest"]):
        problems.error("digest", "must be a sha256: or sha512: digest in lowercase")


def _check_interface(interface: Values, problems: Problems) -> None:
    if not is_link_name(interface.get("link", "")):
        problems.error("link", LINK_NAME_RULE)
    address = bytes.fromhex((interface.get("hardwareAddr") or "").replace(":", ""))
    if address and (len(address) != 6 or address[0] & 1 or not any(address)):
        problems.error("hardwareAddr", "must be a unicast MAC address")


def _check_cloud_init(spec: Values, problems: Problems) -> None:
    if spec.keys() <= {"pool"}:
        problems.error("", "set at least one of metaData, userData, networkConfig")
    _check_pool_name(spec, "pool", problems)
    try:
        load_first(spec.get("networkConfig", ""))
    except ConfigError:
        problems.error("networkConfig", "is not valid YAML")
    try:
        metadata = load_first(spec.get("metaData", "{}"))
    except ConfigError:
        metadata = None
    if not isinstance(metadata, dict) or isinstance(metadata, NonStringKeyMap):
        problems.error("metaData", "must be a YAML map")
    elif "instance-id" not in metadata:
        problems.warn("metaData", "has no instance-id, so cloud-init may ignore a change of userData")


def _check_profile(values: Values, problems: Problems) -> None:
    check_hypervisor_name(values, "name", problems)
    if re.fullmatch("host|legacy|passthrough|compat-.*", values.get("name", "")):
        problems.error("name", "is reserved by Talos", value=values["name"])
    if not re.fullmatch(f"q35|pc|virt|(pc-q35|pc-i440fx|virt)-{_WORD}", values.get("machine", "")):
        problems.error("machine", "must be one of q35, pc, virt, pc-q35-*, pc-i440fx-*, virt-*")
    require_fields("cpu.mode")(values, problems)
    cpu, own = values.get("cpu") or {}, problems.nested("cpu")
    if cpu.get("mode") != "custom":
        for key in filter(cpu.get, ("model", "fallback", "features")):
            own.error(key, "requires the mode custom")
        return
    if not re.fullmatch(_WORD, cpu.get("model", "")):
        own.error("model", "must be the name of a CPU model")
    if cpu.get("fallback", "forbid") not in ("forbid", "allow"):
        own.error("fallback", "must be forbid or allow", value=cpu["fallback"])
    check_unique(cpu.get("features", ()), "features", "name", own)
    for index, feature in enumerate(cpu.get("features", ())):
        if not re.fullmatch(_WORD, feature.get("name", "")) or "policy" not in feature:
            own.error(f"features[{index}]", "must have the name of a CPU feature, and a policy")


def check_storage_references(configuration: Configuration, problems: Problems) -> None:
    """Check that each pool and library has a writable volume, and that the pools of virtual machines exist."""
    for kind, path in _BACKING_VOLUMES.items():
        used = set()
        for document in configuration.of_kind(kind):
            name, own = get(document.values, *path) or "", problems.for_document(document.title)
            volume = mountable_volumes(configuration).get(name)
            if volume is None or is_read_only(volume):
                own.error(".".join(path), "must name a writable user, existing or external volume", value=name)
            elif name in used:
                own.error(".".join(path), f"is already used by another {kind}", value=name)
            used.add(name)
    pools = {pool.name for pool in configuration.of_kind("StoragePoolConfig")}
    for machine in configuration.of_kind("VirtualMachineConfig"):
        users = {f"disks[{index}]": disk for index, disk in enumerate(machine.values.get("disks", ()))}
        users["guest.cloudInit"] = get(machine.values, "guest", "cloudInit") or {}
        for location, user in users.items():
            if "pool" in user and user["pool"] not in pools:
                own = problems.for_document(machine.title)
                own.error(f"{location}.pool", "has no StoragePoolConfig", value=user["pool"])


def check_cpu_slices(configuration: Configuration, problems: Problems) -> None:
    """Check that each virtual machine has CPUs in the CPUPartitionConfig, and is pinned only to those."""
    root = next((one.values.get("virtualMachines") for one in configuration.of_kind("CPUPartitionConfig")), None)
    slices = {spec.get("name"): ids_of(spec.get("cpus", "")) for spec in get(root, "slices") or ()}
    shared = ids_of(get(root, "cpus") or "").difference(*slices.values())
    for machine in configuration.of_kind("VirtualMachineConfig"):
        cpu, own = machine.values.get("cpu") or {}, problems.for_document(machine.title)
        if root is None and "slice" not in cpu:
            continue
        available = slices.get(cpu["slice"]) if "slice" in cpu else shared
        pinning = get(cpu, "topology", "pinning") or {}
        pins = [pinning.get("emulator", ""), *(pin.get("cpus", "") for pin in pinning.get("vcpus", ()))]
        if not available:
            own.error("cpu.slice", "must name one of virtualMachines.slices in the CPUPartitionConfig")
        elif not all(ids_of(pin) <= available for pin in pins):
            own.error("cpu.topology.pinning", "has CPUs that the CPUPartitionConfig does not give this machine")


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "ContentLibraryConfig": _check_content_library,
    "StoragePoolConfig": _check_storage_pool,
    "VirtualMachineConfig": _check_virtual_machine,
    "VirtualMachineProfileConfig": _check_profile,
}
