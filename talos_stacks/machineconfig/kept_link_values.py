"""Find the values that a link keeps until the next boot, although the config no longer has them.

Talos sets these values only if the config has them, so neither a removal nor the end of a trial undoes them.
Sources: Talos v1.14.0-rc.1, controllers/network/link_spec.go and ethernet_spec.go, and adapters/network.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.link_settings import INTERFACES, KIND_BY_INTERFACE_KEY, VIRTUAL_KINDS
from talos_stacks.machineconfig.paths import MAIN, ConfigPath, Documents, all_at
from talos_stacks.machinery.values import get
from talos_stacks.topology.links import DEFAULT_MTU, vlan_name

_PORT_KINDS = ("LinkConfig", "EthernetConfig")
_CREATED_KINDS = (*KIND_BY_INTERFACE_KEY.values(), "VLANConfig", "VRFConfig", "VethConfig", *VIRTUAL_KINDS)
_MTU = ("mtu",)
_KEPT = (
    _MTU,
    ("multicast",),
    ("hardwareAddr",),
    ("adLACPActive",),
    ("wakeOnLan",),
    ("features", "*"),
    ("rings", "*"),
    ("channels", "*"),
    ("flowControl", "*"),
    ("primary",),
)


@dataclass(frozen=True)
class _Link:
    """The identity of a link in either form of the config. A WireGuard peer counts as a link of its own."""

    name: str
    kind: str = ""
    """What Talos creates, and deletes with all its values. It is empty for a port."""
    is_selected: bool = field(default=False, compare=False)
    """Whether the name is an alias or a selector, so that only the node knows the port."""


@dataclass(frozen=True)
class _Entry:
    """A part of a config that describes a link."""

    link: _Link
    values: Mapping[Path, ConfigPath]
    """The keys that a link keeps, with their locations."""
    is_bond_member: bool = False
    is_ethernet: bool = False
    mtu: int = 0
    parent: str = ""
    """The name of the link that a VLAN is on."""

    def sets(self, key: Path) -> bool:
        """Return whether the entry decides a value. A bond sets the MTU of its members."""
        return key in self.values or (self.is_bond_member and key == _MTU)


def kept_link_values(old: Documents, new: Documents) -> tuple[ConfigPath, ...]:
    """Return the locations in ``old`` of the values that stay in effect when ``new`` is applied."""
    before = [*_entries(old)]
    after = [*_entries(new)]
    deleted = _created(before) - _created(after)
    deleted_names = {link.name for link in deleted}
    return tuple(
        location
        for entry in before
        for key, location in entry.values.items()
        if entry.link.name not in deleted_names and not _is_still_set(entry.link, key, before, after)
    )


def unfollowed_mtus(old: Documents, new: Documents) -> tuple[ConfigPath, ...]:
    """Return the locations in ``new`` of the raised MTUs that a VLAN without its own gets only at the next boot.

    A VLAN starts with the MTU of its parent, and the kernel then only lowers it (Linux, net/8021q/vlan.c).
    """
    before = [*_entries(old)]
    after = [*_entries(new)]
    old_mtus = {entry.link.name: entry.mtu for entry in before if entry.mtu}
    setting = {entry.link.name: entry for entry in after if entry.mtu}
    old_parents = {entry.link: entry.parent for entry in before if entry.parent}
    raised = []
    for vlan in after:
        parent = setting.get(vlan.parent)
        is_following = vlan.link in old_parents and vlan.link.name not in setting
        if parent and is_following and parent.mtu > old_mtus.get(old_parents[vlan.link], DEFAULT_MTU):
            raised.append(parent.values[_MTU])
    return tuple(dict.fromkeys(raised))


def _created(entries: Sequence[_Entry]) -> set[_Link]:
    return {entry.link for entry in entries if entry.link.kind}


def _configured(entries: Sequence[_Entry]) -> set[_Link]:
    """An EthernetConfig does not count, because it can keep a port's name while the link gets a selector."""
    return {entry.link for entry in entries if not entry.is_ethernet}


def _is_still_set(link: _Link, key: Path, before: Sequence[_Entry], after: Sequence[_Entry]) -> bool:
    """A port whose name gives way to a new selector, or the reverse, is taken for the same port."""
    setting = {entry.link for entry in after if entry.sets(key)}
    if any(other.name == link.name for other in setting):
        return True
    if link in _configured(after):
        return False
    added = setting - _configured(before) - {entry.link for entry in before if entry.sets(key)}
    return any(link.is_selected or other.is_selected for other in added if not other.kind)


def _entries(config: Documents) -> Iterator[_Entry]:
    for path, device in all_at(config.get(MAIN), *INTERFACES, "*"):
        if not get(device, "ignore"):
            yield from _interface_entries(config, path, device)
    for title in config:
        yield from _document_entries(config, title)


def _interface_entries(config: Documents, path: Path, device: Any) -> Iterator[_Entry]:
    link = _port(config, get(device, "deviceSelector") or get(device, "interface"))
    for key, kind in KIND_BY_INTERFACE_KEY.items():
        if get(device, key):
            link = _Link(link.name, kind)
    yield _entry(link, ConfigPath(MAIN, path), device)
    for below, vlan in all_at(device, "vlans", "*"):
        number = get(vlan, "vlanId")
        entry = _entry(_vlan(vlan_name(link.name, number), number), ConfigPath(MAIN, (*path, *below)), vlan)
        yield replace(entry, parent=link.name)
    for member in get(device, "bond", "deviceSelectors") or get(device, "bond", "interfaces") or ():
        yield _Entry(_port(config, member), {}, is_bond_member=True)


def _document_entries(config: Documents, title: str) -> Iterator[_Entry]:
    kind, _, name = title.partition("/")
    values = config[title]
    if kind in _PORT_KINDS:
        yield replace(_entry(_port(config, name), ConfigPath(title), values), is_ethernet=kind == "EthernetConfig")
    elif kind in _CREATED_KINDS:
        link = _vlan(name, get(values, "vlanID")) if kind == "VLANConfig" else _Link(name, kind)
        parent = get(values, "parent") if kind == "VLANConfig" else ""
        yield replace(_entry(link, ConfigPath(title), values), parent=parent or "")
    if kind == "BondConfig":
        yield from (_Entry(_port(config, member), {}, is_bond_member=True) for member in get(values, "links") or ())
    elif kind == "VethConfig":
        yield _entry(_Link(get(values, "peer", "name"), kind), ConfigPath(title, ("peer",)), get(values, "peer"))
    elif kind == "WireguardConfig":
        for path, peer in all_at(values, "peers", "*"):
            link = _Link(f"{name} {get(peer, 'publicKey')}", kind)
            yield _entry(link, ConfigPath(title, path), peer, kept=[("presharedKey",)])


def _entry(link: _Link, location: ConfigPath, values: Any, *, kept: Sequence[tuple[str, ...]] = _KEPT) -> _Entry:
    keys = [key for pattern in kept for key, value in all_at(values, *pattern) if (key, value) != (_MTU, 0)]
    locations = {key: ConfigPath(location.title, (*location.keys, *key)) for key in keys}
    mtu = get(values, *_MTU)
    return _Entry(link, locations, mtu=mtu if isinstance(mtu, int) else 0)


def _vlan(name: str, number: object) -> _Link:
    return _Link(name, f"VLAN {number}")


def _port(config: Documents, reference: object) -> _Link:
    if isinstance(reference, str):
        return _Link(reference, is_selected=f"LinkAliasConfig/{reference}" in config)
    return _Link(json.dumps(reference, sort_keys=True), is_selected=True)
