"""What talhelper and topf make of a folder, by their rules, as far as the projects beside this file need them.

Nothing is decrypted here: the machine secrets are always the same, whichever file has them.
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
    """Yield file names with configurations: the installer, then the patches for all, for the role, for the host."""
    cluster = _read(folder / "topf.yaml")
    root = folder / cluster.get("patchesDir", "")
    for node in cluster["nodes"]:
        both = cluster | node
        schematic = both.get("schematicId", PLAIN)
        if schematic.startswith("@"):
            schematic = _id(_read(folder / schematic[1:]))
        kind = f"{both.get('platform', 'metal')}-installer{'-secureboot' if both.get('secureboot') else ''}"
        image = f"{both.get('factory', 'factory.talos.dev')}/{kind}/{schematic}:v{both['talosVersion']}"
        levels = ("all", node["role"], f"node/{node['host']}")
        files = [file for level in levels for file in sorted((root / level).rglob("*.y*ml*"))]
        patches = [_machine(install={"image": image}), *(_filled(file, {**cluster, "node": node}) for file in files)]
        yield f"{node['host']}.yaml", _made(cluster, cluster["clusterEndpoint"], node["role"] != "worker", patches)


def talhelper(folder: Path) -> Iterator[tuple[str, str]]:
    """Yield the same: a node's keys replace those of its role; patches of the role, the node, the cluster follow."""
    variables = _read(folder / "talenv.yaml") if (folder / "talenv.yaml").exists() else {}
    cluster = yaml.safe_load(Template((folder / "talconfig.yaml").read_text()).safe_substitute(variables))
    for node in cluster["nodes"]:
        role = cluster.get("controlPlane" if node["controlPlane"] else "worker", {})
        levels = (node, cluster) if node.get("overridePatches") else (role, node, cluster)
        named = [each for level in levels for each in level.get("patches", ())]
        texts = [(folder / each[1:]).read_text() if each.startswith("@") else each for each in named]
        patches = [*_of_keys(role | node, cluster["talosVersion"]), *texts]
        made = _made(cluster, cluster["endpoint"], node["controlPlane"], patches)
        yield f"{cluster['clusterName']}-{node['hostname']}.yaml", made


def _of_keys(node: dict[str, Any], version: str) -> Iterator[str]:
    kind = f"metal-installer{'-secureboot' if node.get('machineSpec', {}).get('secureboot') else ''}"
    image = node.get("talosImageURL", f"factory.talos.dev/{kind}/{_id(node.get('schematic', {'customization': {}}))}")
    yield _machine(install={"image": f"{image}:{version}", "diskSelector": node["installDiskSelector"]})
    yield _machine(nodeLabels=node.get("nodeLabels", {}))
    if version.startswith("v1.11."):
        yield _machine(network={"hostname": node["hostname"], "interfaces": node.get("networkInterfaces", [])})
    elif not node.get("ignoreHostname"):
        yield NAME.format(name=node["hostname"])
    for service in node.get("extensionServices", ()):
        yield json.dumps({"apiVersion": "v1alpha1", "kind": "ExtensionServiceConfig", **service})


def _made(cluster: dict[str, Any], endpoint: str, control_plane: bool, patches: list[str]) -> str:
    kind, contract = "controlplane" if control_plane else "worker", f"v1.{cluster['talosVersion'].split('.')[1]}"
    kubernetes = cluster["kubernetesVersion"].removeprefix("v")
    return generate_configuration(
        GenerateArgs(cluster["clusterName"], endpoint, kind, bundle(), contract, kubernetes, patches)
    )


def _filled(file: Path, values: Any) -> str:
    """Return a patch; in a template `{{ .Node.IP }}` and its like are replaced."""

    def value(found: re.Match[str]) -> str:
        return str(reduce(lambda above, key: above[key], found[1].lower().split("."), values))

    return re.sub(r"\{\{ \.(\S+) }}", value, file.read_text()) if file.suffix == ".tpl" else file.read_text()


def _machine(**values: Any) -> str:
    return json.dumps({"machine": values})


def _id(schematic: dict[str, Any]) -> str:
    return hashlib.sha256(dump([schematic]).encode()).hexdigest()


def _read(file: Path) -> Any:
    return yaml.safe_load(file.read_text())
