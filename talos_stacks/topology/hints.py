"""Hints for keys and values that users bring from other tools, and that work differently here."""

import re
from collections.abc import Collection

from talos_stacks.findings import Path
from talos_stacks.machinery.releases.compatibility import SUPPORT
from talos_stacks.machinery.releases.versions import read_version

_TALOS_ENDPOINT_HINT = (
    "remove it: the Talos API is reached at the control plane nodes' own addresses, because a VIP or load balancer "
    "goes down when etcd does"
)
_ADDRESS_HINT = "remove it: the address key sets a node's address, for both the machine and its config"
_CREDENTIALS_HINT = "remove it: secrets belong in the encrypted stack config (talos-stacks pulumi config set --secret)"
_PCI_HINT = (
    "use pci: [{ mapping: gpu0 }] with a resource mapping from platform.pciMappings: Proxmox accepts raw PCI "
    "addresses only with the root password, not with an API token"
)
_IMAGE_HINT = "remove it: images are downloaded from imageFactory by schematic, in platform.imageFormat (never .xz)"
SCHEMATIC_HINT = (
    "an Image Factory schematic belongs under images in the stack file, as in"
    " images: { default: { extensions: [siderolabs/qemu-guest-agent] } } (docs/reference/stack-file.md#imagesname)"
)
_SCHEMATIC_KEYS = ("schematic", "schematics", "customization", "extensions", "systemextensions", "officialextensions")
_NODE_KEYS = {
    **dict.fromkeys(("type", "machinetype", "controlplane"), "role"),
    **dict.fromkeys(("cpus", "vcpus", "cpucores"), "cores"),
    **dict.fromkeys(("ram", "ramdedicated"), "memory"),
    **dict.fromkeys(("node", "hostnode", "targetnode"), "host"),
    "ip": "address",
    "macaddress": "mac",
}
"""The keys of a node, by their names in other tools."""
_OTHER_HINTS = {
    "talosversion": "use versions.talos",
    "kubernetesversion": "use versions.kubernetes",
    "clustername": "use name",
    "hostname": "use name",
    "agent": "remove it: the guest agent is enabled if the image has siderolabs/qemu-guest-agent",
    "installdisk": "remove it: only bare-metal nodes select an install disk, and a VM uses its system disk",
    "machine": "remove it: VMs always use q35, and machine config belongs in patches/",
}
_KEY_HINTS: dict[str, str] = {
    **dict.fromkeys(("talosendpoint", "talosendpoints", "talosconfigendpoints"), _TALOS_ENDPOINT_HINT),
    **dict.fromkeys(("ip", "ipconfig", "ipconfigs", "addresses", "nics", "interfaces"), _ADDRESS_HINT),
    **dict.fromkeys(("apitoken", "token", "password", "username", "secret"), _CREDENTIALS_HINT),
    **dict.fromkeys(("gpu", "igpu", "pciid", "hostpci", "hostpcis", "id", "pcidevices"), _PCI_HINT),
    **dict.fromkeys(("imageurl", "imagefile", "iso"), _IMAGE_HINT),
    **dict.fromkeys(_SCHEMATIC_KEYS, SCHEMATIC_HINT),
    **_OTHER_HINTS,
}
_PROXMOX_HINTS = (_PCI_HINT, _OTHER_HINTS["agent"], _OTHER_HINTS["machine"])
"""Hints that apply only to Proxmox VE."""
_PROXMOX_KEYS = frozenset(("pci", "mapping", "pciMappings"))
"""Keys that show that a mapping belongs to a Proxmox VE stack."""
_AMBIGUOUS_DISK_KEYS = ("name", "modalias")
"""Talos disk selector keys whose values many disks share."""
_HEALTH_CHECK_HINTS = {
    "timeout": "use rollout.healthCheckTimeout, which applies to all checks",
    "current": "use expr",
}
"""Hints for the keys of a health check in tuppr and Flux."""
_RENAMED = {"rule": "check", "id": "mapping"}
"""Keys that have another name in earlier releases or in other tools."""
_VALUE_HINTS: dict[Path, str] = {
    ("network", "cni"): "use flannel, or none if you install Cilium or another CNI yourself",
}

_UNITS: dict[str, tuple[str, dict[str, int]]] = {
    "memory": ("MiB", {"m": 1, "g": 1024, "t": 1024**2}),
    "diskSize": ("GiB", {"g": 1, "t": 1024}),
    **dict.fromkeys(("timeout", "healthCheckTimeout", "holdFor", "soak"), ("seconds", {"s": 1, "m": 60, "h": 3600})),
}
"""Integer keys that have a unit: the unit's name, and conversion factors by the first letter of a suffix."""


def number_hint(key: object, text: str) -> str | None:
    """Return the hint for a number with a unit suffix, converted to the key's own unit."""
    match = re.fullmatch(r"([0-9]{1,9})\s*([a-z]+)\.?", text.strip().lower())
    if match is None or key not in _UNITS:
        return None
    unit, factors = _UNITS[str(key)]
    factor = factors.get(match[2][0])
    advice = f"use {int(match[1]) * factor}" if factor else "use a plain number"
    return f"{advice}: the value is in {unit}, without a suffix"


def key_hint(key: str, keys: Collection[str]) -> str | None:
    """Return the hint for a key from another tool. ``keys`` are the valid keys at that location."""
    if "wwid" in keys and key in _AMBIGUOUS_DISK_KEYS:
        return "remove it, because many disks can share it: select a disk by busPath, serial or wwid"
    if "holdFor" in keys and key in _HEALTH_CHECK_HINTS:
        return _HEALTH_CHECK_HINTS[key]
    hint = _KEY_HINTS.get(_normalize(key))
    return None if hint in _PROXMOX_HINTS and not _PROXMOX_KEYS.intersection(keys) else hint


def node_key_for(key: str, keys: Collection[str], present: Collection[str]) -> str | None:
    """Return our name for another tool's key of a node, if ``keys`` are those of a node that does not set it yet."""
    ours = _NODE_KEYS.get(_normalize(key))
    return ours if "role" in keys and ours in keys and ours not in present else None


def _normalize(key: str) -> str:
    return key.lower().replace("_", "").replace("-", "")


def current_name(key: str, keys: Collection[str]) -> str | None:
    """Return the current name of a renamed key, if that name is one of ``keys``."""
    new = _RENAMED.get(key)
    return new if new in keys else None


def value_hint(loc: Path, hint: str) -> str:
    """Return the specific hint for the value at ``loc``, or the generic ``hint`` if there is none."""
    if loc[-1:] == ("labelSelector",) or loc[-2:] == ("labelSelector", "matchLabels"):
        return "list the labels directly, as in labelSelector: { app: broker }"
    return _VALUE_HINTS.get(loc, hint)


def missing_key_hint(loc: Path, siblings: object, hint: str) -> str:
    """Return a specific hint for a missing key, based on its siblings, or the generic ``hint`` if there is none."""
    if loc == ("versions", "kubernetes") and isinstance(siblings, dict):
        talos = read_version(siblings.get("talos"))
        support = SUPPORT.get(talos.contract) if talos else None
        if support:
            versions = support.kubernetes_range
            return f"set a version that Talos {talos} supports: {versions}"
    return hint
