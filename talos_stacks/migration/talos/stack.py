"""Derive the stack file of a running cluster. Settings without a stack file key are left to patches."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.findings import Finding, FindingsError, Location
from talos_stacks.machineconfig.diff import compare, normalize_configs
from talos_stacks.machinery import Bundle, GenerateArgs, generate_configuration
from talos_stacks.migration.talos.images import image_of, images_of
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.network import network_of
from talos_stacks.migration.yaml_writer import Blank
from talos_stacks.topology import Disk
from talos_stacks.versions import Contract, Version

DISK = Blank(
    "the serial, wwid or busPath of the Talos system disk, from `talosctl get disks`",
    {"path": "/dev/disk/by-id/fill-in"},
)
"""The blank for an install disk that the config does not identify."""
_OLDEST = Contract(1, 8)


def stack_of(machines: Sequence[Machine], bundle: Bundle) -> dict[str, Any]:
    """Return the value of the stack file key ``cluster``. Raises FindingsError with all errors at once."""
    errors = [*(finding for machine in machines for finding in machine.missing()), *_conflicts(machines)]
    if errors:
        raise FindingsError(errors)
    first = next(machine for machine in machines if machine.is_control_plane)
    talos, kubernetes = first.talos, first.kubernetes
    assert talos and kubernetes  # noqa: S101 - checked above
    cluster, images = first.configuration.find("cluster") or {}, images_of(machines)
    return {
        "name": first.cluster.replace(".", "-").lower(),
        "versions": {
            "talos": str(talos),
            "kubernetes": str(kubernetes),
            "contract": str(_closest_contract(first, talos, kubernetes, bundle)),
        },
        "secrets": {"importFrom": "machineSecrets"},
        "endpoint": _with_port(first.configuration.endpoint),
        "network": {**(first.virtual.network if first.virtual else {}), **network_of(machines, cluster)},
        **images,
        "allowSchedulingOnControlPlanes": bool(cluster.get("allowSchedulingOnControlPlanes")),
        "platform": dict(first.virtual.platform) if first.virtual else {"kind": "bare-metal"},
        "nodes": [_node(machine, images.get("images", {})) for machine in machines],
    }


def _with_port(url: str) -> str:
    """Add the default HTTPS port, because a stack file's endpoint must have an explicit port."""
    parts = urlsplit(url)
    return url if parts.port else f"{parts.scheme}://{parts.netloc}:443"


def _conflicts(machines: Sequence[Machine]) -> Iterator[Finding]:
    """Yield the reasons why the nodes cannot share one stack file."""
    if not any(machine.is_control_plane for machine in machines):
        yield Finding(Location(), "none of the nodes is a control plane node", "pass the config of every node")
    for attribute, label, hint in (
        ("cluster", "cluster name", "import one cluster at a time"),
        ("talos", "Talos version", "upgrade all nodes to one version first, with `talosctl upgrade`"),
        ("kubernetes", "Kubernetes version", "finish the Kubernetes upgrade first, with `talosctl upgrade-k8s`"),
    ):
        values = {getattr(machine, attribute): machine.source for machine in machines}
        values.pop("", None)  # with an older contract, worker configs have no cluster name
        if None in values:
            image = "machine.install.image" if attribute == "talos" else "machine.kubelet.image"
            yield Finding(Location(file=values[None]), f"{image} has no version", "add a tag, such as v1.13.9")
        elif len(values) > 1:
            sources = ", ".join(f"{value} in {source}" for value, source in values.items())
            yield Finding(Location(), f"there is more than one {label}: {sources}", hint)
    duplicates: set[str] = set()
    for attribute in ("name", "address"):
        first: dict[object, str] = {}
        for machine in machines:
            source = first.setdefault(getattr(machine, attribute), machine.source)
            if source != machine.source and machine.source not in duplicates:
                duplicates.add(machine.source)
                message = f"has the same {attribute} as {source}: {getattr(machine, attribute)}"
                yield Finding(Location(file=machine.source), message, "omit or correct one of the files")


def _closest_contract(machine: Machine, talos: Version, kubernetes: Version, bundle: Bundle) -> Contract:
    """Return the contract whose defaults are closest to a node's config. The newest wins a tie."""

    def differences(contract: Contract) -> int:
        generated = generate_configuration(
            GenerateArgs(
                machine.cluster,
                machine.configuration.endpoint,
                machine.configuration.machine_type,
                bundle,
                str(contract),
                str(kubernetes),
            )
        )
        return len(compare(*normalize_configs([generated, machine.configuration.text], str(talos))))

    known = (Contract(1, minor) for minor in range(talos.contract.minor, _OLDEST.minor - 1, -1))
    return min(known, key=differences, default=talos.contract)


def _node(machine: Machine, images: Mapping[str, Any]) -> dict[str, Any]:
    return {
        "name": machine.name,
        "role": "controlplane" if machine.is_control_plane else "worker",
        "address": str(machine.address),
        **image_of(machine, images),
        **(machine.virtual.node if machine.virtual else {"installDisk": disk_of(machine) or DISK}),
    }


def disk_of(machine: Machine) -> dict[str, Any]:
    """Return a selector that uniquely identifies the system disk, or an empty mapping if none is known."""
    install = machine.configuration.find("machine", "install") or {}
    for selector in (install.get("diskSelector") or {}, {"path": install.get("disk")}, machine.disk):
        try:
            if selector and Disk.model_validate(dict(selector)):
                return dict(selector)
        except ValueError:
            continue
    return {}
