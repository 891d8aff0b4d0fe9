"""Hints for keys and values that users bring from other tools, and for keys at the wrong depth."""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.core.trees import is_within
from talos_stacks.findings import NOTHING, Finding, Path, format_path, join_names, nearest
from talos_stacks.machinery.releases.compatibility import SUPPORT
from talos_stacks.machinery.releases.versions import read_version
from talos_stacks.project import PROJECT
from talos_stacks.topology.introspection import ANY_INDEX, KeyTree
from talos_stacks.topology.node_ranges import mapping

_TALOS_ENDPOINT_HINT = (
    "remove it: the Talos API is reached at the control plane nodes' own addresses, because a VIP or load balancer "
    "goes down when etcd does"
)
_ADDRESS_HINT = "remove it: the address key sets a node's address, for both the machine and its config"
_CREDENTIALS_HINT = "remove it: secrets belong in the encrypted stack config (talos-stacks pulumi config set --secret)"
_PCI_HINT = (
    "use pci: [{ mapping: gpu0 }] with the name of a resource mapping: Proxmox accepts raw PCI "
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
_KEYS_OF_ROLES = ("labels", "taints")
"""Keys that users expect on a node. Moving one to the role would change its other nodes too."""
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

WRONG_DEPTH = "is at the wrong depth"
CONFIG: Path = ("config",)
"""The home of a config key. No section of a cluster has this path."""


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
    if key in _KEYS_OF_ROLES and "role" in keys and "address" in keys:
        return (
            f"set the {key} of one node in a patch in patches/node/NAME/, or those of all nodes of a role in"
            f" roles.NAME.{key} (docs/how-to/patch-recipes.md#labels-taints-and-annotations)"
        )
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
            return f"set a version that Talos {talos} supports: {support.kubernetes_range}"
    return hint


@dataclass(frozen=True)
class Misplaced:
    """A key at ``path`` that belongs in one of the sections ``homes``."""

    path: Path
    homes: tuple[Path, ...]
    value: Any = None
    in_data: bool = False
    """Whether the key is in ``data``, where it is legitimate if a template reads it."""

    @property
    def finding(self) -> Finding:
        """The error, with the fix."""
        parent = self.path[:-1]
        if all(home == CONFIG or is_within(parent, home) for home in self.homes):
            fix = "indent it less"
        elif all(is_within(home, parent) for home in self.homes):
            fix = "indent it there"
        else:
            fix = "move it there"
        return wrong_depth(self.path, self.homes, fix)

    def causes_error_at(self, path: Path) -> bool:
        """Return whether an error at this path only follows from the misplaced key."""
        # A key without a value was indented without its own keys, which now stand beside it.
        affected = self.path[:-1] if self.value is None else self.path
        if is_within(path, affected) or path in self.homes:
            return True
        # A key that is indented too little takes the keys that follow it out of their section too.
        missing_keys = (self.path[-1], *mapping(self.value))
        return path[:-1] in self.homes and path[-1] in missing_keys


def wrong_depth(path: Path, homes: Sequence[Path], fix: str) -> Finding:
    """Report a key that belongs in one of the sections ``homes``."""
    names = join_names(map(describe_section, homes), limit=4, conjunction="or")
    return Finding.at(path, NOTHING, WRONG_DEPTH, f"it belongs directly under {names}, so {fix}")


def describe_section(path: Path) -> str:
    """Format the path of a section. The cluster and the foundation get their config keys."""
    if path in ((), ("foundation",)):
        return f"{PROJECT}:{path[0] if path else 'cluster'}"
    return format_path(path).replace(f'."{ANY_INDEX}"', ANY_INDEX)


@dataclass(frozen=True)
class _Level:
    """A value of the file, with its type."""

    path: Path
    tree: KeyTree
    value: Any

    def lacks(self, key: str) -> bool:
        return key in self.tree.keys and key not in mapping(self.value)

    def could_have(self, key: str, value: object) -> bool:
        """Return whether the section lacks this key. A name in camel case is evidence enough, whatever its value."""
        if not self.lacks(key):
            return False
        is_camel_case = not key.islower()
        return is_camel_case or value is None or self.tree.keys[key].resembles(value)

    def children(self) -> Iterator[_Level]:
        return (_Level((*self.path, key), tree, item) for key, tree, item in self.tree.children(self.value))


def find_misplaced(raw: object, tree: KeyTree) -> list[Misplaced]:
    """Return the keys of a raw cluster or foundation that are at the wrong depth."""
    return list(_search([_Level((), tree, raw)]))


def with_misplaced(misplaced: Sequence[Misplaced], errors: Iterable[Finding]) -> tuple[Finding, ...]:
    """Return the errors for misplaced keys, and those of ``errors`` that do not follow from one."""
    others = [error for error in errors if not any(key.causes_error_at(error.location.path) for key in misplaced)]
    return (*(key.finding for key in misplaced), *others)


def _search(levels: list[_Level]) -> Iterator[Misplaced]:
    """Search the last of ``levels``, which lead to it from the root."""
    here = levels[-1]
    found: set[Path] = set()
    for key, value in mapping(here.value).items():
        if not isinstance(key, str) or key in here.tree.keys:
            continue
        if homes := _homes(levels, key, value):
            found.add((*here.path, key))
            is_data = here.path[-1:] == ("data",) and here.tree.is_free_form and homes != [CONFIG]
            yield Misplaced((*here.path, key), tuple(homes), value, is_data)
            if value is None:  # it was indented without its keys, which now follow it
                return
    if here.tree.is_free_form:
        return
    for child in here.children():
        if child.path not in found and isinstance(child.value, dict | list):
            yield from _search([*levels, child])


def _homes(levels: list[_Level], key: str, value: object) -> list[Path]:
    """Return the sections in which a key of the last level may belong. There are none if it seems to be in place."""
    here = levels[-1].tree
    if key.startswith(f"{PROJECT}:"):
        return [CONFIG]
    if here.keys:
        return _homes_of_unknown_key(levels, key, value)
    if here.is_free_form:
        return _homes_of_free_key(levels, key, value)
    if here.has_names and here.entry:
        return _homes_of_name(levels, here.entry, key, value)
    entry = here.entry  # a mapping in place of a list
    return [] if entry and key in entry.keys else _above(levels, key, value)


def _above(levels: list[_Level], key: str, value: object) -> list[Path]:
    """Return the nearest enclosing section that could have a key."""
    return [level.path for level in levels[:-1] if level.could_have(key, value)][-1:]


def _below(level: _Level, key: str, value: object) -> list[Path]:
    """Return the sections in the file that are one level deeper and could have a key. List entries are no level."""
    sections: list[_Level] = []
    for child in level.children():
        sections += child.children() if isinstance(child.value, list) else [child]
    candidates = [section for section in sections if section.could_have(key, value)]
    empty = [section for section in candidates if section.value is None]  # the key has probably slipped out of it
    return [section.path for section in empty or candidates]


def _homes_of_unknown_key(levels: list[_Level], key: str, value: object) -> list[Path]:
    """Return the homes of a key that a section with fixed keys does not have. Nearer sections come first."""
    here = levels[-1]
    if current_name(key, here.tree.keys) or here.tree.ignores_unknown_keys:
        return []
    if "holdFor" in here.tree.keys and key_hint(key, here.tree.keys):  # rollout.timeout is not for health checks
        return []
    if homes := [*_above(levels, key, value), *_below(here, key, value)]:
        return homes
    if _is_misnamed(here, key):
        return []
    # The key may be a name that belongs in a mapping such as `zones`, or in an otherwise empty `data`.
    parent_and_children = (*levels[-2:-1], *here.children())
    if homes := [level.path for level in parent_and_children if _takes_entry(level, key, value)]:
        return homes
    if enclosing := [level.path for level in levels[:-1] if key in level.tree.keys]:
        return enclosing[-1:]
    anywhere = [path for path, tree in levels[0].tree.sections_with(key) if tree.resembles(value)]
    if not key.islower():  # for example workersAtOnce, which a role only overrides
        top_sections: list[Path] = [path for path in anywhere if len(path) == 1]
        anywhere = top_sections or anywhere
    return anywhere if len(anywhere) == 1 and not nearest(key, here.tree.keys) else []


def _is_misnamed(level: _Level, key: str) -> bool:
    """Return whether the key is probably a wrong name for one of the section's own keys."""
    if node_key_for(key, level.tree.keys, level.value) or key_hint(key, level.tree.keys):
        return True
    unused_keys = level.tree.keys.keys() - level.value.keys()
    return bool(nearest(key, unused_keys, cutoff=0.8))


def _takes_entry(level: _Level, key: str, value: object) -> bool:
    """Return whether the level is a mapping of names that could have this name and value."""
    if not level.tree.has_names:
        return False
    if level.tree.is_free_form:
        return level.value is None
    entry = level.tree.entry
    if not (entry and entry.keys):
        return level.tree.accepts({key: value})
    # An entry that is indented too little has the entries that followed it among its keys.
    own_keys = {name for name, item in mapping(value).items() if name in entry.keys or not entry.resembles(item)}
    known_keys = own_keys & entry.keys.keys()
    return len(known_keys) > len(own_keys) / 2


def _homes_of_name(levels: list[_Level], entry: KeyTree, key: str, value: object) -> list[Path]:
    """Return the homes of a key that is read as the name of a zone, a role, a label and so on."""
    here = levels[-1]
    homes = [*_above(levels, key, value), *(home for home in _below(here, key, value) if home[-1] != key)]
    if not homes:
        return []
    if here.tree.accepts({key: value}):  # for example the label `machineType: controlplane`
        return [] if entry.keys or key.islower() else _homes_of_free_key(levels, key, value)
    own_keys = mapping(value)
    resembles_entry = own_keys and all(nearest(str(name), entry.keys, cutoff=0.8) for name in own_keys)
    return [] if key.islower() and resembles_entry else homes


def _homes_of_free_key(levels: list[_Level], key: str, value: object) -> list[Path]:
    """Return the home of a key that is valid where it is, but is also a valid setting that its section lacks."""
    if value in (None, {}, []):
        return []
    here = levels[-1]
    for level in reversed(levels[:-1]):
        if not level.lacks(key):
            continue
        setting = level.tree.keys[key]
        is_parent = level is levels[-2]
        if here.path[-1] != "data" and here.tree.is_free_form:  # Helm values may have any name
            return [level.path] if is_parent and setting.is_required else []
        is_default = setting.definition is not None and setting.definition.default == value
        is_near = is_parent or isinstance(value, dict | list)
        if is_default or not is_near:
            continue
        fits = setting.resembles(value) if setting.is_required else setting.accepts(value)
        if fits:
            return [level.path]
    return []
