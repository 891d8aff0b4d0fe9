"""What a stack file says of a cluster that runs. What has no key there stays for patches."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.findings import Finding, FindingsError, Place
from talos_stacks.machineconfig.diff import alike, compare
from talos_stacks.machinery import Bundle, GenerateArgs, generate_configuration
from talos_stacks.migration.talos.images import image_of, images_of
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.network import network_of
from talos_stacks.migration.yaml_writer import Blank
from talos_stacks.topology import Disk
from talos_stacks.versions import Contract, Version

DISK = Blank(
    "the serial, wwid or busPath of the disk that Talos is on, as `talosctl get disks` shows it",
    {"path": "/dev/disk/by-id/fill-in"},
)
"""What only the machine knows."""
_OLDEST = Contract(1, 8)


def stack_of(machines: Sequence[Machine], bundle: Bundle) -> dict[str, Any]:
    """Return the key ``cluster`` of a stack file; raises FindingsError with everything that has to be said first."""
    found = [*(finding for machine in machines for finding in machine.missing()), *_misfits(machines)]
    if found:
        raise FindingsError(found)
    first = next(machine for machine in machines if machine.is_control_plane)
    talos, kubernetes = first.talos, first.kubernetes
    assert talos and kubernetes  # noqa: S101 - looked at above
    cluster, images = first.configuration.find("cluster") or {}, images_of(machines)
    return {
        "name": first.cluster.replace(".", "-").lower(),
        "versions": {
            "talos": str(talos),
            "kubernetes": str(kubernetes),
            "contract": str(_contract(first, talos, kubernetes, bundle)),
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
    """Return an endpoint as a stack file has it, which never leaves the port to be guessed."""
    parts = urlsplit(url)
    return url if parts.port else f"{parts.scheme}://{parts.netloc}:443"


def _misfits(machines: Sequence[Machine]) -> Iterator[Finding]:
    """Yield what does not fit into one stack file."""
    if not any(machine.is_control_plane for machine in machines):
        yield Finding(Place(), "there is no control plane among the machines", "give the configuration of each machine")
    for what, cure in (
        ("cluster", "import one cluster after the other"),
        ("talos", "bring all machines to one release first, with `talosctl upgrade`"),
        ("kubernetes", "finish the upgrade of Kubernetes first, with `talosctl upgrade-k8s`"),
    ):
        values = {getattr(machine, what): machine.source for machine in machines}
        values.pop("", None)  # workers of an older contract do not know the name of their cluster
        if None in values:
            image = "machine.install.image" if what == "talos" else "machine.kubelet.image"
            yield Finding(Place(file=values[None]), f"{image} has no version", "give it a tag, such as v1.13.9")
        elif len(values) > 1:
            said = ", ".join(f"{value} in {source}" for value, source in values.items())
            yield Finding(Place(), f"there is more than one {what}: {said}", cure)
    twice: set[str] = set()
    for what in ("name", "address"):
        first: dict[object, str] = {}
        for machine in machines:
            source = first.setdefault(getattr(machine, what), machine.source)
            if source != machine.source and machine.source not in twice:
                twice.add(machine.source)
                message = f"has the {what} of {source}: {getattr(machine, what)}"
                yield Finding(Place(file=machine.source), message, "leave one of the files out, or mend it")


def _contract(machine: Machine, talos: Version, kubernetes: Version, bundle: Bundle) -> Contract:
    """Return the contract whose defaults are the most like a configuration; of equals the newest."""

    def differences(contract: Contract) -> int:
        made = generate_configuration(
            GenerateArgs(
                machine.cluster,
                machine.configuration.endpoint,
                machine.configuration.machine_type,
                bundle,
                str(contract),
                str(kubernetes),
            )
        )
        return len(compare(*alike([made, machine.configuration.text], str(talos))))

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
    """Return what selects the disk that Talos is on, if a machine or its configuration tells it from all others."""
    install = machine.configuration.find("machine", "install") or {}
    for selector in (install.get("diskSelector") or {}, {"path": install.get("disk")}, machine.disk):
        try:
            if selector and Disk.model_validate(dict(selector)):
                return dict(selector)
        except ValueError:
            continue
    return {}
