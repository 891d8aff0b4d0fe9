"""Compare what a node runs with what an imported stack would give it."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.findings import join_names
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machineconfig.checks.machine import CONTROL_PLANE_FIELDS
from talos_stacks.machineconfig.diff import compare, normalize_configs
from talos_stacks.machineconfig.manual_edits import is_of_installation
from talos_stacks.machineconfig.paths import MAIN, Documents, format_config_path
from talos_stacks.machineconfig.schematic import Schematic, installed_release, installed_schematic
from talos_stacks.machinery.releases.talos_features import uses_hostname_document
from talos_stacks.machinery.releases.versions import Contract, parse_tag, release_of
from talos_stacks.machinery.values import get
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.topology.images import OFFICIAL_INSTALLER

_HOSTNAME_KIND = "HostnameConfig"
_SHOWN_DEPTH = 2
"""Deeper keys can be the user's own, and thus secret."""


def normalize_config(documents: Documents, machine: Machine, contract: Contract) -> Documents:
    """Return a node's machine config in canonical form.

    - The hostname is explicit, even if it was generated, and is in the document that the contract uses.
    - ``dhcp: false`` is removed, because it is the default.
    - The installer image has its current name.
    - ``install.disk`` is removed if there is a disk selector, which takes precedence.
    - Control plane settings are removed from a worker, which ignores them.
    """
    main = documents.get(MAIN) or {}
    for path in () if machine.is_control_plane else CONTROL_PLANE_FIELDS:
        main = _without(main, path)
    configured = get(main, "machine", "network", "hostname") or documents.get(_HOSTNAME_KIND, {}).get("hostname")
    name = configured or machine.name
    main = _without(main, ("machine", "network", "hostname"))
    devices = get(main, "machine", "network", "interfaces")
    if devices:
        plain = [{key: value for key, value in device.items() if key != "dhcp" or value} for device in devices]
        main = _with(main, ("machine", "network", "interfaces"), plain)
    if get(main, "machine", "install", "diskSelector"):
        main = _without(main, ("machine", "install", "disk"))
    image = get(main, "machine", "install", "image")
    if isinstance(image, str):
        main = _with(main, ("machine", "install", "image"), image.replace("/installer/", "/metal-installer/"))
    others = {title: values for title, values in documents.items() if title not in (MAIN, _HOSTNAME_KIND)}
    if not uses_hostname_document(contract):
        return {MAIN: _with(main, ("machine", "network", "hostname"), name), **others}
    document = {"apiVersion": "v1alpha1", "kind": _HOSTNAME_KIND, "auto": "off", "hostname": name}
    return {MAIN: main, **others, _HOSTNAME_KIND: document}


def _with(values: Mapping[str, Any], path: tuple[str, ...], value: Any) -> dict[str, Any]:
    key, *rest_of_path = path
    return {**values, key: _with(values.get(key) or {}, tuple(rest_of_path), value) if rest_of_path else value}


def _without(values: Mapping[str, Any], path: tuple[str, ...]) -> dict[str, Any]:
    """Return a copy without the value at ``path``, and without any parent map that becomes empty."""
    key, *rest_of_path = path
    rest = {name: value for name, value in values.items() if name != key}
    if key not in values or not rest_of_path:
        return rest
    inner = _without(values[key] or {}, tuple(rest_of_path))
    return {name: inner if name == key else value for name, value in values.items()} if inner else rest


@dataclass(frozen=True)
class RunningNode:
    """What a node reports. ``schematic`` is empty if its image is not from the Image Factory."""

    tag: str
    schematic: str
    config: str = field(repr=False)


def image_differences(facts: NodeFacts, running: RunningNode) -> Iterator[str]:
    """Yield how a node's Talos version and image differ from the stack file's, each with the key to set."""
    image, key = facts.topology.image_of(facts.node), f"images.{facts.node.image}"
    ours, theirs = installed_release(facts.topology, facts.node), release_of(running.tag)
    if ours != theirs:
        version = parse_tag(theirs)
        setting = f"{'.'.join(map(str, facts.topology.place_of_talos(facts.node)))}: {version or theirs}"
        tag = f" and {key}.tag: {theirs}" if theirs != str(version) else ""
        yield f"runs Talos {theirs}, not {ours}; set {setting}{tag}"
    # A stack with the plain installer changes nothing now, but its next upgrade would drop the extensions.
    loses_contents = image.installer == OFFICIAL_INSTALLER and running.schematic not in ("", Schematic().id)
    if loses_contents or installed_schematic(image) not in ("", running.schematic):
        setting = f"schematicId: {running.schematic}" if running.schematic else "installer"
        yield f"runs another image than {key}; describe it there with {setting}"


def config_differences(facts: NodeFacts, running: RunningNode, desired: str) -> Iterator[str]:
    """Yield how a node's config differs. The install settings do not count, because only an installation reads them."""
    version = str(facts.topology.talos_of(facts.node))
    sections = [
        format_config_path(change.document.partition("/")[0], change.path[: _SHOWN_DEPTH * (change.document == MAIN)])
        for change in compare(*normalize_configs([running.config, desired], version))
        if not is_of_installation(change)
    ]
    if sections:
        yield f"has another config in {join_names(list(dict.fromkeys(sections)))}"
