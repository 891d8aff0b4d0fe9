"""Make a derived stack file valid and free of secrets, by leaving what it cannot hold to patches."""

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import IPv4Network
from typing import Any

from talos_stacks.core.trees import walk
from talos_stacks.findings import NOTHING, Finding, FindingsError, Location, Path, format_path, join_names
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.migration.talos.images import by_schematic_id
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.migration.talos.machine import Machine, node_name
from talos_stacks.migration.talos.stack import UNKNOWN_DISK
from talos_stacks.migration.yaml_writer import Blank
from talos_stacks.topology import TopologyError, load
from talos_stacks.topology.network import DEFAULT_SUBNETS

_SWITCHES: Mapping[tuple[str, ...], tuple[str, ...]] = {
    ("allowSchedulingOnControlPlanes",): ("allowSchedulingOnControlPlanes", "allowSchedulingOnMasters"),
    ("network", "discovery"): ("discovery.enabled",),
    ("network", "kubeProxy"): ("proxy.disabled",),
}
"""The Boolean keys of a stack file, with the fields of ``cluster`` that they come from."""
_OPTIONAL_NETWORK_KEYS = ("interface", "gateway", "vip", "nameservers", "timeServers")
"""The keys that a patch can replace."""
_OWN_WORDS = ("secrets", "kind", "role", "image", "cni", "contract", "installerName")
"""The keys whose values the import chooses, which may equal a secret by chance."""
_NETWORK_DEFAULTS = {"dnsDomain": "cluster.local", "discovery": True}
_SCHEMATIC_KEYS = ("extensions", "extraKernelArgs")
_NODE_KEYS_OF_TALOS = ("name", "role", "address", "image", "customLinks")
"""The keys that a node has whether or not the stack adopts its VM."""


def blanks_in(cluster: Any) -> dict[str, Blank]:
    """Return the blanks in a topology, keyed by formatted path."""
    return {format_path(path): value for path, value in walk(cluster) if isinstance(value, Blank)}


def with_placeholders(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: with_placeholders(item) for key, item in value.items()}
    if isinstance(value, list):
        return [with_placeholders(item) for item in value]
    return value.placeholder if isinstance(value, Blank) else value


def derived_secrets(cluster: Mapping[str, Any], machines: Sequence[Machine], known: KnownSecrets) -> dict[str, str]:
    """Return the name of each known secret from which the stack file derives a value, with the first such key."""
    derived: dict[str, str] = {}
    first = next(machine for machine in machines if machine.is_control_plane)
    found = [*_in_cluster(cluster, first, known), *_in_switches(cluster, first, known)]
    for index, machine in enumerate(machines):
        found += _in_node(cluster, index, machine, known)
    for name, path in found:
        if name:
            derived.setdefault(name, format_path(path))
    return derived


def shown_addresses(machines: Sequence[Machine], known: KnownSecrets) -> Iterator[Finding]:
    """Warn about each node whose address and subnet the stack file takes from an encrypted value."""
    for index, machine in enumerate(machines):
        name = known.name_of(str(machine.static_address))
        if name and not machine.said_address:
            message = f"is in plaintext, like its subnet, although it comes from the encrypted {name}"
            hint = "every command needs it to reach the node; keep the repository private if it must stay secret"
            yield Finding.at(("nodes", index, "address"), NOTHING, message, hint)


def _in_cluster(cluster: Mapping[str, Any], first: Machine, known: KnownSecrets) -> Iterator[tuple[str | None, Path]]:
    yield from ((name, ("name",)) for name in known.names_in(first.cluster))
    for key in DEFAULT_SUBNETS:
        if key in cluster["network"]:
            for subnet in first.configuration.find("cluster", "network", key) or ():
                yield known.name_of(subnet), ("network", key)


def _in_switches(cluster: Mapping[str, Any], first: Machine, known: KnownSecrets) -> Iterator[tuple[str, Path]]:
    config = first.configuration
    for path, fields in _SWITCHES.items():
        if path[-1] not in (*cluster, *cluster["network"]):
            continue
        for field in fields:
            value = config.find("cluster", *field.split("."))
            yield from ((name, path) for name in known.booleans_at(f"cluster.{field}", value))
    for document in config.of_kind("KubeProxyConfig"):
        for name in known.booleans_at("enabled", document.values.get("enabled")):
            yield name, ("network", "kubeProxy")
    for name in known.names_in(config.find("cluster", "network", "cni", "name") or ""):
        if "cni" in name.lower():  # many other settings can be "none"
            yield name, ("network", "cni")


def _in_node(
    cluster: Mapping[str, Any], index: int, machine: Machine, known: KnownSecrets
) -> Iterator[tuple[str | None, Path]]:
    node = cluster["nodes"][index]
    hostname = machine.configuration.hostname or ""
    if hostname and machine.name not in (node_name(machine.said_name), node_name(machine.label)):
        for name in (known.name_of(hostname), *known.names_in(hostname.partition(".")[0])):
            yield name, ("nodes", index, "name")
    if isinstance(node.get("installDisk"), dict):
        for document in machine.configuration.of_kind("UnattendedInstallConfig"):
            for _, value in leaves(document.values.get("provisioning", {}).get("diskSelector", {})):
                yield known.name_of(str(value)), ("nodes", index, "installDisk")
    image = node.get("image", "default")
    if cluster.get("images", {}).get(image) or "imageFactory" in cluster:
        for installer in (machine.installer, ImageRef.parse(machine.installer).repository):
            yield known.name_of(installer), ("images", image)


def settle(cluster: dict[str, Any], known: KnownSecrets) -> list[Finding]:
    """Remove defaults, and the optional keys whose values are secret or invalid, with a warning for each of those.

    A gateway that the platform then lacks becomes a blank. Raises FindingsError if the cluster is still invalid.
    """
    secret_defaults = {key: [own[4]] for key, own in DEFAULT_SUBNETS.items() if known.names_in(own[4])}
    for key, default in (_NETWORK_DEFAULTS | secret_defaults).items():
        if cluster["network"].get(key) == default:
            del cluster["network"][key]
    warnings = []
    for path, section in _optional_keys(cluster):
        if names := known.names_in(section[path[-1]]):
            warnings.append(_left_to_patch(path, f"comes from the encrypted {join_names(names)}"))
            del section[path[-1]]
    while errors := _errors(cluster):
        handled = [warning for error in errors for warning in _remove_cause(cluster, error)]
        if not handled and not _add_gateway_blank(cluster, errors):
            hint = "change the cluster or its configs first"
            if not _errors(_without_vms(cluster)):
                hint = f"omit --adopt to manage Talos but not the VMs, or {hint}"
            raise FindingsError(_as_import_error(error, hint) for error in errors)
        warnings += handled
    return warnings


def exposed_secrets(cluster: Mapping[str, Any], known: KnownSecrets) -> dict[str, str]:
    """Return the name of each known secret that the stack file needs in plaintext, with the first key that has it."""
    exposed: dict[str, str] = {}
    for path, value in leaves(with_placeholders(cluster)):
        for name in () if path[0] in _OWN_WORDS or path[-1] in _OWN_WORDS else known.names_in(value):
            exposed.setdefault(name, format_path(path))
    return exposed


def _errors(cluster: Mapping[str, Any]) -> tuple[Finding, ...]:
    try:
        load(with_placeholders(cluster))
    except TopologyError as error:
        return error.findings
    return ()


def _add_gateway_blank(cluster: dict[str, Any], errors: tuple[Finding, ...]) -> bool:
    """Add a blank for the gateway if the platform requires one, and return whether it was added."""
    network = with_placeholders(cluster["network"])
    if "gateway" in network or all(error.location.path != ("network", "gateway") for error in errors):
        return False
    used = {network.get("vip"), *(node["address"] for node in cluster["nodes"])}
    free = (host for host in map(str, IPv4Network(network["nodes"][0]).hosts()) if host not in used)
    if placeholder := next(free, None):
        cluster["network"]["gateway"] = Blank("the default gateway of the nodes' subnet", placeholder)
    return placeholder is not None


def _without_vms(cluster: Mapping[str, Any]) -> dict[str, Any]:
    """Return the cluster with bare-metal nodes, as an import without --adopt describes it."""
    nodes = [
        {key: node[key] for key in _NODE_KEYS_OF_TALOS if key in node} | {"installDisk": UNKNOWN_DISK}
        for node in cluster["nodes"]
    ]
    return {**cluster, "platform": {"kind": "bare-metal"}, "roles": {}, "nodes": nodes}


def _as_import_error(error: Finding, hint: str) -> Finding:
    """Reword an error in the stack file, which the user does not have."""
    message = f"a stack cannot describe this cluster, because of its {error.location}: {error.message}"
    return Finding(Location(), message, f"{hint}: {error.hint}")


def _optional_keys(cluster: Mapping[str, Any]) -> list[tuple[Path, dict[Any, Any]]]:
    """Return the path and the section of each optional key that has a value."""
    keys: list[tuple[Path, dict[Any, Any]]] = [(("network", key), cluster["network"]) for key in _OPTIONAL_NETWORK_KEYS]
    keys += [(("nodes", index, "interface"), node) for index, node in enumerate(cluster["nodes"])]
    return [(path, section) for path, section in keys if isinstance(section.get(path[-1]), str | list)]


def _remove_cause(cluster: dict[str, Any], error: Finding) -> Iterator[Finding]:
    """Remove the key that an error is about if that is possible, and yield a warning."""
    location = error.location.path
    for path, section in _optional_keys(cluster):
        if location[: len(path)] == path:
            del section[path[-1]]
            yield _left_to_patch(path, error.message)
    for name, image in cluster.get("images", {}).items():
        if any(location[:3] == ("images", name, key) for key in _SCHEMATIC_KEYS if key in image):
            cluster["images"][name] = by_schematic_id(image)
            yield Finding(error.location, error.message, f"images.{name} names its schematic by ID instead")


def _left_to_patch(path: Path, problem: str) -> Finding:
    return Finding.at(path, NOTHING, problem, f"the setting stays in a patch, and {format_path(path)} is not set")
