"""Fake talhelper and topf: render machine configs by their rules, as far as the test projects need.

Nothing is decrypted. The machine secrets are the same for every project.
"""

import hashlib
import json
import re
from collections.abc import Iterator
from functools import reduce
from pathlib import Path
from string import Template
from typing import Any

import yaml

from talos_stacks.machinery import GenerateArgs, generate_configuration
from talos_stacks.machinery.yaml.emit import dump
from tests.migration.talos.clusters import NAME, PLAIN, bundle


def topf(folder: Path) -> Iterator[tuple[str, str]]:
    """Yield file names and configs. Patch order: the installer, then all nodes, the role and the host."""
    cluster = _read(folder / "topf.yaml")
    root = folder / cluster.get("patchesDir", "")
    for node in cluster["nodes"]:
        settings = cluster | node
        schematic = settings.get("schematicId", PLAIN)
        if schematic.startswith("@"):
            schematic = _schematic_id(_read(folder / schematic[1:]))
        kind = f"{settings.get('platform', 'metal')}-installer{'-secureboot' if settings.get('secureboot') else ''}"
        image = f"{settings.get('factory', 'factory.talos.dev')}/{kind}/{schematic}:v{settings['talosVersion']}"
        levels = ("all", node["role"], f"node/{node['host']}")
        files = [file for level in levels for file in sorted((root / level).rglob("*.y*ml*"))]
        patches = [
            _machine(install={"image": image}),
            *(_render_patch(file, {**cluster, "node": node}) for file in files),
        ]
        yield f"{node['host']}.yaml", _generate(cluster, cluster["clusterEndpoint"], node["role"] != "worker", patches)


def talhelper(folder: Path) -> Iterator[tuple[str, str]]:
    """Yield file names and configs. A node's keys override its role's. Patch order: role, node, cluster."""
    variables = _read(folder / "talenv.yaml") if (folder / "talenv.yaml").exists() else {}
    cluster = yaml.safe_load(Template((folder / "talconfig.yaml").read_text()).safe_substitute(variables))
    for node in cluster["nodes"]:
        role = cluster.get("controlPlane" if node["controlPlane"] else "worker", {})
        levels = (node, cluster) if node.get("overridePatches") else (role, node, cluster)
        patch_entries = [patch for level in levels for patch in level.get("patches", ())]
        texts = [(folder / patch[1:]).read_text() if patch.startswith("@") else patch for patch in patch_entries]
        patches = [*_patches_from_keys(role | node, cluster["talosVersion"]), *texts]
        config = _generate(cluster, cluster["endpoint"], node["controlPlane"], patches)
        yield f"{cluster['clusterName']}-{node['hostname']}.yaml", config


def _patches_from_keys(node: dict[str, Any], version: str) -> Iterator[str]:
    kind = f"metal-installer{'-secureboot' if node.get('machineSpec', {}).get('secureboot') else ''}"
    image = node.get(
        "talosImageURL", f"factory.talos.dev/{kind}/{_schematic_id(node.get('schematic', {'customization': {}}))}"
    )
    yield _machine(install={"image": f"{image}:{version}", "diskSelector": node["installDiskSelector"]})
    yield _machine(nodeLabels=node.get("nodeLabels", {}))
    if version.startswith("v1.11."):
        yield _machine(network={"hostname": node["hostname"], "interfaces": node.get("networkInterfaces", [])})
    elif not node.get("ignoreHostname"):
        yield NAME.format(name=node["hostname"])
    for service in node.get("extensionServices", ()):
        yield json.dumps({"apiVersion": "v1alpha1", "kind": "ExtensionServiceConfig", **service})


def _generate(cluster: dict[str, Any], endpoint: str, control_plane: bool, patches: list[str]) -> str:
    kind, contract = "controlplane" if control_plane else "worker", f"v1.{cluster['talosVersion'].split('.')[1]}"
    kubernetes = cluster["kubernetesVersion"].removeprefix("v")
    return generate_configuration(
        GenerateArgs(cluster["clusterName"], endpoint, kind, bundle(), contract, kubernetes, patches)
    )


def _render_patch(file: Path, values: Any) -> str:
    """Read a patch. In a template, substitute expressions such as `{{ .Node.IP }}`."""

    def value(match: re.Match[str]) -> str:
        return str(reduce(lambda parent, key: parent[key], match[1].lower().split("."), values))

    return re.sub(r"\{\{ \.(\S+) }}", value, file.read_text()) if file.suffix == ".tpl" else file.read_text()


def _machine(**values: Any) -> str:
    return json.dumps({"machine": values})


def _schematic_id(schematic: dict[str, Any]) -> str:
    return hashlib.sha256(dump([schematic]).encode()).hexdigest()


def _read(file: Path) -> Any:
    return yaml.safe_load(file.read_text())
