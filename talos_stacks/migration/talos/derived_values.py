"""Find the encrypted values that the stack file would show in part or in another form, such as a host's short name."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from talos_stacks.findings import NOTHING, Finding, Path, format_path
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.migration.talos.machine import Machine, node_name
from talos_stacks.topology.network import DEFAULT_SUBNETS

_SWITCHES: Mapping[tuple[str, ...], tuple[str, ...]] = {
    ("allowSchedulingOnControlPlanes",): ("allowSchedulingOnControlPlanes", "allowSchedulingOnMasters"),
    ("network", "discovery"): ("discovery.enabled",),
    ("network", "kubeProxy"): ("proxy.disabled",),
}
"""The Boolean keys of a stack file, with the fields of ``cluster`` that they come from."""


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
