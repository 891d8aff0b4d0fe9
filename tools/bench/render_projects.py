"""Write the projects that the rendering benchmark measures: a stack, and the same cluster for talhelper."""

import copy
import shutil
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.machineconfig import make_plan
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from tools import ROOT
from tools.bench.topologies import PODS, write_stack

TALHELPER_VERSIONS = {"talos": "v1.13.9", "kubernetes": "v1.36.2", "contract": "v1.13"}
"""The pinned talhelper predates Talos 1.14, so both sides of that comparison use these versions."""
_ZONES = {"dc1": "10.10.64.0/18", "dc2": "10.10.128.0/18", "dc3": "10.10.192.0/18"}


def cluster(nodes: int, versions: dict[str, str]) -> dict[str, Any]:
    """Return the prod stack's topology, with its workers repeated to reach ``nodes`` nodes."""
    raw: dict[str, Any] = yaml.safe_load((ROOT / "Pulumi.prod.yaml").read_text())["config"]["talos-stacks:cluster"]
    raw["versions"] = dict(versions)
    raw["network"]["nodes"], raw["network"]["podSubnets"] = "10.10.0.0/16", [PODS]
    for zone, network in _ZONES.items():
        raw["zones"][zone] |= {"network": network, "gateway": _address(network, 0)}
    control_planes = [node for node in raw["nodes"] if node["role"] == "controlplane"]
    workers = [node for node in raw["nodes"] if node["role"] == "worker"]
    added_workers = [
        {**copy.deepcopy(workers[number % len(workers)]), "name": f"worker-{number + 1:04}"}
        for number in range(nodes - len(control_planes))
    ]
    raw["nodes"] = [
        {**node, "address": _address(_ZONES[node["zone"]], number + 1)}
        for number, node in enumerate(control_planes + added_workers)
    ]
    return raw


def _address(network: str, number: int) -> str:
    first, second, third, _ = network.split("/")[0].split(".")
    return f"{first}.{second}.{int(third) + number // 250}.{number % 250 + 1}"


def write_project(folder: Path, checkout: Path, topology: dict[str, Any]) -> None:
    """Write a project with the patches of a checkout."""
    shutil.copytree(checkout / "patches", folder / "patches")
    shutil.copy(checkout / "Pulumi.yaml", folder)
    write_stack(folder, topology)


def write_talhelper_project(folder: Path, raw: dict[str, Any]) -> None:
    """Write a talhelper project in which each node has the stack's patches, already rendered."""
    plan = make_plan(raw, patches=ROOT / "patches")
    topology = plan.topology
    texts = dict.fromkeys(patch.text for patches in plan.patches.values() for patch in patches)
    names = {text: f"patch-{number}.yaml" for number, text in enumerate(texts)}
    talconfig = {
        "clusterName": topology.name,
        "endpoint": topology.endpoint.url,
        "talosVersion": str(topology.versions.talos),
        "kubernetesVersion": str(topology.versions.kubernetes),
        "nodes": [
            {
                "hostname": node.name,
                "ipAddress": str(node.address),
                "controlPlane": node.is_controlplane,
                "installDisk": "/dev/sda",
                "patches": [f"@./{names[patch.text]}" for patch in plan.patches[node.name]],
            }
            for node in topology.nodes
        ],
    }
    folder.mkdir(parents=True)
    for text, name in names.items():
        (folder / name).write_text(text, encoding="utf-8")
    (folder / "talconfig.yaml").write_text(yaml.safe_dump(talconfig, sort_keys=False), encoding="utf-8")
    (folder / "talsecret.yaml").write_text(write_secrets_yaml(generate_secrets()), encoding="utf-8")
