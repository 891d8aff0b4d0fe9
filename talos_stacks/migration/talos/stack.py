"""Derive the stack file of a running cluster. Settings without a stack file key are left to patches."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.findings import Finding, FindingsError, Location, show
from talos_stacks.machineconfig.diff import compare, normalize_configs
from talos_stacks.machineconfig.paths import MAIN
from talos_stacks.machinery import Bundle, GenerateArgs, generate_configuration
from talos_stacks.machinery.releases.compatibility import NEWEST_TALOS, NEXT_TALOS, OLDEST_TALOS
from talos_stacks.machinery.releases.talos_features import can_generate
from talos_stacks.machinery.releases.versions import Contract, ImageRef, Version, release_of
from talos_stacks.migration.talos.images import derive_images
from talos_stacks.migration.talos.install_disk import UNKNOWN_DISK, install_disk_of
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.network import network_of
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.topology import DEFAULT_IMAGE

DISK = UNKNOWN_DISK
"""The blank for an install disk that the config does not identify."""


def stack_of(machines: Sequence[Machine], bundle: Bundle, known: KnownSecrets | None = None) -> dict[str, Any]:
    """Return the value of the stack file key ``cluster``. Every node has ``customLinks``.

    Raises FindingsError as ``check_machines`` does.
    """
    check_machines(machines)
    known = known or KnownSecrets({})
    first = next(machine for machine in machines if machine.is_control_plane)
    talos, kubernetes = min(machine.talos for machine in machines if machine.talos), first.kubernetes
    assert kubernetes  # noqa: S101 - checked by check_machines
    contract = _closest_contract(first, talos, kubernetes, bundle)
    platform = dict(first.virtual.platform) if first.virtual else {"kind": "bare-metal"}
    images = derive_images(machines, talos, PLATFORMS[platform["kind"]].settings.image_platform, known)
    cluster = first.configuration.find("cluster") or {}
    network = {**(first.virtual.network if first.virtual else {}), **network_of(machines, cluster, contract)}
    versions: dict[str, Any] = {"talos": str(talos), "kubernetes": str(kubernetes), "contract": str(contract)}
    if any(machine.talos and machine.talos.contract == NEXT_TALOS for machine in machines):
        versions["allowUntested"] = True
    return {
        "name": re.sub(r"[^a-z0-9-]", "-", first.cluster.lower())[:63].strip("-"),
        "versions": versions,
        "secrets": {"importFrom": "machineSecrets"},
        "imported": True,
        "endpoint": _with_port(first.configuration.endpoint),
        "network": network,
        **images.settings,
        "allowSchedulingOnControlPlanes": first.allows_scheduling,
        "platform": platform,
        **_roles(machines),
        "nodes": [_node(machine, images.names[machine.name], network) for machine in machines],
    }


def check_machines(machines: Sequence[Machine]) -> None:
    """Raise FindingsError with all the reasons why the nodes cannot be in one stack file."""
    missing = (finding for machine in machines for finding in machine.missing())
    if errors := [*missing, *_conflicts(machines), *_version_errors(machines)]:
        raise FindingsError(errors)


def _with_port(url: str) -> str:
    """Add the default HTTPS port, because a stack file's endpoint must have an explicit port."""
    parts = urlsplit(url)
    return url if parts.port else f"{parts.scheme}://{parts.netloc}:443"


def _conflicts(machines: Sequence[Machine]) -> Iterator[Finding]:
    if not any(machine.is_control_plane for machine in machines):
        yield Finding(Location(), "none of the nodes is a control plane node", "pass the config of every node")
    for attribute, label, hint in (
        ("cluster", "cluster name", "import one cluster at a time"),
        ("kubernetes", "Kubernetes version", "finish the Kubernetes upgrade first, with `talosctl upgrade-k8s`"),
    ):
        # With an older contract, worker configs have no cluster name.
        values = {value: machine.source for machine in machines if (value := getattr(machine, attribute))}
        if len(values) > 1:
            sources = ", ".join(f"{value} in {source}" for value, source in values.items())
            yield Finding(Location(), f"there is more than one {label}: {sources}", hint)
    duplicates: set[str] = set()
    for attribute in ("name", "address"):
        first: dict[object, str] = {}
        for machine in (machine for machine in machines if getattr(machine, attribute)):
            source = first.setdefault(getattr(machine, attribute), machine.source)
            if source != machine.source and machine.source not in duplicates:
                duplicates.add(machine.source)
                message = f"has the same {attribute} as {source}: {getattr(machine, attribute)}"
                yield Finding(Location(file=machine.source), message, "omit or correct one of the files")


def _version_errors(machines: Sequence[Machine]) -> Iterator[Finding]:
    """Yield each problem once, for the first node that has it."""
    for attribute, section in (("talos", "install"), ("kubernetes", "kubelet")):
        field = ("machine", section, "image")
        if machine := next((machine for machine in machines if getattr(machine, attribute) is None), None):
            hint = "add the version as its tag" + (
                ", pass --talos-version, or use `import cluster`" if attribute == "talos" else ""
            )
            tag = ImageRef.parse(str(machine.configuration.find(*field) or "")).tag
            detail = f" in its tag {show(tag)}" if tag else ""
            yield Finding(Location(file=machine.source), f"{machine.path_of(*field)} has no version{detail}", hint)
    for machine in machines:
        release = release_of(ImageRef.parse(str(machine.configuration.find("machine", "kubelet", "image"))).tag)
        if machine.kubernetes and release != str(machine.kubernetes):
            message = f"is for the Kubernetes prerelease {release}, but versions.kubernetes must be a release"
            hint = f"run `talosctl upgrade-k8s --to {machine.kubernetes}`, and import the configs that result"
            yield Finding(Location(file=machine.source), message, hint)
            break
    for talos, source in {machine.talos: machine.source for machine in reversed(machines)}.items():
        if talos and talos.contract < OLDEST_TALOS:
            message = f"is for Talos {talos}, but a stack needs {OLDEST_TALOS} to {NEWEST_TALOS}"
            yield Finding(Location(file=source), message, f"upgrade the cluster to {OLDEST_TALOS} first")


def _closest_contract(machine: Machine, talos: Version, kubernetes: Version, bundle: Bundle) -> Contract:
    """Return the contract whose defaults are closest to a node's config. The newest wins a tie.

    It must put the Kubernetes CA where the config has it, because a CA in a patch could not be rotated.
    """

    def distance(contract: Contract) -> tuple[bool, int]:
        config = machine.configuration
        identity = (machine.cluster, config.endpoint, config.machine_type)
        args = GenerateArgs(*identity, bundle, str(contract), str(kubernetes))
        sides = normalize_configs([generate_configuration(args), config.text], str(machine.talos))
        ours, theirs = ("ca" in side[MAIN].get("cluster", {}) for side in sides)
        return ours != theirs, len(compare(*sides))

    newest = min(talos.contract, NEWEST_TALOS)
    return min((Contract(1, minor) for minor in range(newest.minor, can_generate.minor - 1, -1)), key=distance)


def _roles(machines: Sequence[Machine]) -> dict[str, Any]:
    """Return the key ``roles`` with what the VMs of each role share, or nothing."""
    roles = {}
    for machine in machines:
        if machine.virtual and machine.virtual.role:
            roles["controlplane" if machine.is_control_plane else "worker"] = {"nodes": dict(machine.virtual.role)}
    return {"roles": roles} if roles else {}


def _node(machine: Machine, image: str, network: Mapping[str, Any]) -> dict[str, Any]:
    interface = machine.primary_link.name
    return {
        "name": machine.name,
        "role": "controlplane" if machine.is_control_plane else "worker",
        "address": str(machine.address),
        **({} if image == DEFAULT_IMAGE else {"image": image}),
        **({} if interface in ("", network.get("interface")) else {"interface": interface}),
        "customLinks": True,
        **(machine.virtual.node if machine.virtual else {"installDisk": install_disk_of(machine)}),
    }
