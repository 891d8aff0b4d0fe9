"""Report what an imported stack keeps although a new one would do it better, and waive the findings that it has."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv6Address
from typing import Any

from talos_stacks.findings import NOTHING, Finding, Location, join_names
from talos_stacks.machineconfig import NodeFacts, Plan
from talos_stacks.machineconfig.checks.machine import CONTROL_PLANE_FIELDS, KERNEL_ARGUMENTS
from talos_stacks.machineconfig.checks.waivers import REMOVED_BY_IMPORT, waiver_path
from talos_stacks.machineconfig.diff import compare, normalize_configs
from talos_stacks.machineconfig.paths import MAIN, Documents, format_config_path
from talos_stacks.machineconfig.schematic import Schematic, installed_release, installed_schematic
from talos_stacks.machineconfig.value_changes import is_of_installation
from talos_stacks.machinery.releases.talos_features import uses_hostname_document
from talos_stacks.machinery.releases.versions import Contract, ImageRef, parse_tag, release_of
from talos_stacks.machinery.values import get
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.topology import Topology
from talos_stacks.topology.images import OFFICIAL_INSTALLER

_UNWAIVABLE = frozenset(
    (
        *("", "yaml", "key-twice", "mapping", "json-patch", "kind-and-version", "unknown-kind", "unknown-key"),
        *("patch-word", "wrong-type", "cannot-be-merged", "talos-refuses", "missing-secret"),
    )
)
"""Checks that cannot be waived, because no node could run with a config that fails them."""
_IMAGE_CHECKS = ("missing-extension", "tpm-key")
"""Checks that depend on a node's image. Their waivers name the node, because another node's image may change."""
_REASON = "the cluster was configured this way before the import"
_HOSTNAME_KIND = "HostnameConfig"
_SHOWN_DEPTH = 2
"""Deeper keys can be the user's own, and thus secret."""


def can_waive(finding: Finding, machines: Sequence[Machine]) -> bool:
    """Return whether a running cluster can have a finding."""
    if finding.check in _UNWAIVABLE:
        return False
    on_control_plane = any(machine.is_control_plane for machine in machines if machine.name in finding.location.nodes)
    if finding.location.path[:1] == ("cluster",) and not on_control_plane:  # a worker runs none of those components
        return True
    return not finding.is_fatal


def waivers_for(finding: Finding, machines: Sequence[Machine], known: KnownSecrets) -> Iterator[dict[str, Any]]:
    """Yield the waivers that accept one finding. They name no node if a shared patch causes it on a whole role."""
    nodes = finding.location.nodes
    roles = {machine.is_control_plane for machine in machines if machine.name in nodes}
    is_whole_role = all(machine.name in nodes for machine in machines if machine.is_control_plane in roles)
    is_shared = is_whole_role and not finding.location.file.startswith("patches/node/")
    scopes = [{}] if not nodes or (is_shared and finding.check not in _IMAGE_CHECKS) else [{"node": n} for n in nodes]
    value = {} if known.names_in(finding.value) else {"value": finding.value}
    for scope in scopes:
        yield {"check": finding.check, **scope, "path": waiver_path(finding), **value, "reason": _REASON}


def waiver_for_difference(finding: Finding) -> dict[str, Any]:
    """Return the waiver for a node that lacks the patches of its peers or of the project. It may become unused."""
    if finding.check == REMOVED_BY_IMPORT:
        return {"check": finding.check, "value": finding.value, "reason": _REASON}
    return {"check": finding.check, "node": finding.location.nodes[0], "path": waiver_path(finding), "reason": _REASON}


def merge_waivers(waivers: Sequence[dict[str, Any]], machines: Sequence[Machine]) -> list[dict[str, Any]]:
    """Replace the same waiver for each of several nodes by one without a node, if no node lacks it."""
    merged: list[dict[str, Any]] = []
    for waiver in waivers:
        wide = {key: value for key, value in waiver.items() if key != "node"}
        is_general = len(machines) > 1 and all({**wide, "node": machine.name} in waivers for machine in machines)
        chosen = wide if is_general and waiver["check"] not in _IMAGE_CHECKS else waiver
        merged += [] if chosen in merged else [chosen]
    return merged


def import_warnings(plan: Plan, machines: Sequence[Machine]) -> Iterator[Finding]:
    """Yield the warnings of `check`, and those that need the imported machines."""
    topology = plan.topology
    yield from (*topology.warnings, *plan.warned)
    yield from _public_networks(topology)
    yield from _vm_settings(machines)
    yield from _other_gateways(machines, topology.network.gateway)
    yield from _omni_dependencies(machines, topology.endpoint.host)
    if doubtful := [machine for machine in machines if machine.has_default_installer]:
        names = join_names([machine.name for machine in doubtful])
        message = f"comes from the default installer in the config of {names}, which may run another version or image"
        hint = "compare it with `talosctl version` and `talosctl get extensions`, or use `import cluster`"
        yield Finding.at(("versions", "talos"), str(topology.versions.talos), message, hint)
    for name, image in topology.images.items():
        if image.schematic_id:
            hint = f"upgrades keep it; to edit it, copy it from {topology.image_factory}/schematics/ID into the image"
            yield Finding.at(("images", name, "schematicId"), NOTHING, "stands for contents that are not listed", hint)
    outdated: dict[str, list[str]] = {}
    for machine in machines:
        node = topology.node(machine.name)
        path, disk = topology.place_of(node), node.selected_disk
        if disk and disk.ambiguous and machine.disk:
            selector = ", ".join(f"{key}: {value}" for key, value in machine.disk.items())
            hint = "set it after the first update, which must not change the config"
            yield Finding.at((*path, "installDisk"), NOTHING, f"is {{ {selector} }} on the running {node.name}", hint)
        if (
            ImageRef.parse(machine.installer).repository
            != ImageRef.parse(NodeFacts(topology, node).installer).repository
        ):
            outdated.setdefault(node.image, []).append(node.name)
    for name, nodes in outdated.items():
        message = f"describes what runs on {join_names(nodes)}, which is not the installer in the config"
        hint = "verify secureBoot with `talosctl get securitystate` before you upgrade"
        yield Finding.at(("images", name), NOTHING, message, hint)


def _public_networks(topology: Topology) -> Iterator[Finding]:
    public = [network for network in topology.network.nodes if network.is_global]
    if any(network.num_addresses == 1 for network in public):
        message = "lists the public addresses one by one, because `firewall` trusts every address in it"
        hint = "add the address of each new node, or list a subnet if all of it is yours"
        yield Finding.at(("network", "nodes"), NOTHING, message, hint)
    for subnet in (network for network in public if network.num_addresses > 1):
        message = "is the public subnet of the adopted VMs, and `firewall` trusts every address in it"
        hint = "if others use this subnet too, restrict access with the platform's firewall"
        yield Finding.at(("network", "nodes"), str(subnet), message, hint)


def _omni_dependencies(machines: Sequence[Machine], endpoint: str) -> Iterator[Finding]:
    if linked := [machine.name for machine in machines if _has_siderolink(machine)]:
        message = f"SideroLink connects {join_names(linked)} to a server such as Omni, and the stack keeps that link"
        hint = "a cluster that Omni manages is not supported, because both would write its machine configs"
        yield Finding(Location(), message, hint)
    if _is_siderolink_address(endpoint):
        message = "is an address in a SideroLink tunnel, so the cluster still depends on Omni"
        hint = "give the running cluster an endpoint of its own, and import it again"
        yield Finding.at(("endpoint",), NOTHING, message, hint)


def _has_siderolink(machine: Machine) -> bool:
    arguments = machine.configuration.find(*KERNEL_ARGUMENTS) or ()
    has_argument = any(argument.startswith("siderolink.api=") for argument in arguments)
    return has_argument or bool(machine.configuration.of_kind("SideroLinkConfig"))


def _is_siderolink_address(host: str) -> bool:
    """Recognize the address as Talos does, with ``IsULA`` in pkg/machinery/resources/network/ula.go."""
    try:
        octets = IPv6Address(host).packed
    except ValueError:
        return False
    return (octets[0], octets[7]) == (0xFD, 0x03)


def _vm_settings(machines: Sequence[Machine]) -> Iterator[Finding]:
    """List the settings of the adopted VMs that the stack file lacks, each once with all nodes that have it."""
    hints = {
        "kept": "the VM keeps them, but a VM that replaces it does not get them",
        "overwritten": "the first update gives the VM the node's name, and the stack's tags and pool",
    }
    for kind, hint in hints.items():
        owners: dict[str, list[str]] = {}
        for machine in machines:
            for setting in getattr(machine.virtual, kind, ()):
                owners.setdefault(setting, []).append(machine.name)
        for names in dict.fromkeys(map(tuple, owners.values())):
            settings = ", ".join(setting for setting in owners if tuple(owners[setting]) == names)
            yield Finding(Location(), f"VM settings of {join_names(names)} are not carried over: {settings}", hint)


def _other_gateways(machines: Sequence[Machine], gateway: IPv4Address | IPv6Address | None) -> Iterator[Finding]:
    """Name the adopted VMs that have another gateway than the stack file."""
    names = [one.name for one in machines if one.virtual and one.virtual.gateway not in (None, gateway)]
    if names:
        message = f"is not the gateway of {join_names(names)}"
        hint = "a VM keeps its own, but before you replace it, put its node into a zone with that gateway"
        yield Finding.at(("network", "gateway"), NOTHING, message, hint)


def excluded_nodes(exclusions: Mapping[str, Sequence[str]]) -> Iterator[Finding]:
    """Name the nodes that an edit of a shared patch will not reach, because they could not share its settings."""
    for file, names in exclusions.items():
        message = f"does not apply to {join_names(names)}, where another patch has a different version of its settings"
        yield Finding(Location(file), message, "make each later change in that patch too")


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
