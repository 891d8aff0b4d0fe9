"""Generate bare-metal stacks on loopback addresses, which also work where network namespaces are not allowed."""

import sys
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.machinery.releases.compatibility import DEFAULT_VERSIONS
from tools import ROOT

STACK = "bench"
LARGE = 50
"""The number of nodes from which a cluster has five control plane nodes."""
LARGEST = 750
"""The largest number of nodes. Linux limits the variable with the stack's configuration to 128 KiB."""
PODS = "10.32.0.0/12"
"""Large enough for a /24 on each of 4,096 nodes."""
_WORKERS_PER_SUBNET = 250
_DISK = {"busPath": "/pci0000:00/0000:00:05.0/virtio2"}


def cluster(nodes: int, lab: int = 0) -> dict[str, Any]:
    """Return a topology with the versions that `new` writes, three or five control plane nodes, and workers.

    Labs that run at once need different numbers, which give them different addresses.
    """
    if nodes <= 3:
        raise ValueError(f"{nodes} nodes are too few: a benchmark needs three control plane nodes and a worker")
    control_planes = 5 if nodes >= LARGE else 3
    prefix = f"127.{20 + lab}"
    return {
        "name": STACK,
        "versions": dict(DEFAULT_VERSIONS),
        "secrets": {"generate": True},
        "network": {"nodes": f"{prefix}.0.0/16", "podSubnets": [PODS], "vip": f"{prefix}.0.5", "interface": "eth0"},
        "imageFactory": f"https://{prefix}.0.2:8443",
        "images": {"default": {"extensions": ["siderolabs/iscsi-tools", "siderolabs/util-linux-tools"]}},
        "platform": {"kind": "bare-metal"},
        "nodes": [_node("controlplane", number, prefix) for number in range(1, control_planes + 1)]
        + [_node("worker", number, prefix) for number in range(1, nodes - control_planes + 1)],
    }


def single_node_cluster(number: int) -> dict[str, Any]:
    """Return one of several clusters that can share a lab. The first has the name of the lab's stack."""
    topology = cluster(4)
    topology["name"] = STACK if number == 1 else f"{STACK}-{number}"
    del topology["network"]["vip"]
    return topology | {"allowSchedulingOnControlPlanes": True, "nodes": [_node("controlplane", number)]}


def _node(role: str, number: int, prefix: str = "127.20") -> dict[str, Any]:
    subnet, host = divmod(number - 1, _WORKERS_PER_SUBNET)
    address = f"{prefix}.1.{number}" if role == "controlplane" else f"{prefix}.{2 + subnet}.{host + 1}"
    return {"name": f"bench-{role}-{number:03}", "role": role, "address": address, "installDisk": _DISK}


def write(folder: Path, topology: dict[str, Any], checkout: Path = ROOT) -> None:
    """Write a project that runs a checkout's program."""
    project = yaml.safe_load((checkout / "Pulumi.yaml").read_text())
    project["main"] = str(checkout)
    project["runtime"]["options"]["virtualenv"] = sys.prefix
    folder.mkdir(parents=True)
    (folder / "Pulumi.yaml").write_text(yaml.safe_dump(project))
    (folder / "patches").symlink_to(checkout / "patches")  # `talos-stacks` expects them next to the stack file
    write_stack(folder, topology)


def write_stack(folder: Path, topology: dict[str, Any], stack: str = STACK) -> None:
    """Write the stack file of a project."""
    config = {"config": {"talos-stacks:cluster": topology}}
    (folder / f"Pulumi.{stack}.yaml").write_text(yaml.safe_dump(config, sort_keys=False))
