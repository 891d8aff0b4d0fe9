"""A fake topf. test_topf.py compares it with a recording of the real one.

Classes, and vals references in templates and provided nodes, are newer than the recording. They follow topf's source:
internal/patches/patches.go at 44cfe93d, and internal/topf/config.go at 9a976842.
Of Go's templates, the fake knows only fields and ``env``. Its vals resolves ``ref+vault://NAME`` to ``hush-NAME``.
"""

import hashlib
import json
import os
import re
import subprocess
from collections.abc import Iterator
from functools import reduce
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.machinery import GenerateArgs, generate_configuration
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.machinery.yaml.load import load
from tests.migration.talos.clusters import PLAIN, bundle

_OPTIONS = "--topfconfig=topf.yaml --nodes-filter=.* render --output"
_BUILT_WITH = "1.13.9"


def install(project: Path, programs: Path) -> None:
    """Render an unencrypted project, and write a ``topf`` that outputs the result if it gets the expected options."""
    rendered = programs / "rendered"
    rendered.mkdir()
    for name, text in _render(project):
        (rendered / name).write_text(text)
    scripts = {
        "topf": f'all="$*"\ncp {rendered}/* "${{all#"{_OPTIONS} "}}"',
        "vals": 'test "$*" = "eval -f -" && sed s,ref+vault://,hush-,g',
    }
    for name, script in scripts.items():
        (programs / name).write_text(f"#!/bin/sh\n{script}\n")
        (programs / name).chmod(0o755)


def _render(folder: Path) -> Iterator[tuple[str, str]]:
    """Yield file names and configs. Patch order: the installer, then all nodes, the role, the classes and the host."""
    cluster = {"talosVersion": _BUILT_WITH} | yaml.safe_load(_resolve((folder / "topf.yaml").read_text()))
    if provider := cluster.get("nodesProvider"):
        output = subprocess.check_output([provider, "nodes", cluster["clusterName"]], cwd=folder, text=True)
        cluster["nodes"] += yaml.safe_load(_resolve(output))
    root = folder / cluster.get("patchesDir", "")
    for node in cluster["nodes"]:
        values = {**cluster, "node": node}
        levels = ("all", node["role"], *(f"class/{name}" for name in node.get("classes", ())), f"node/{node['host']}")
        texts = [_read(file, values) for level in levels for file in _files_in(root / level)]
        arguments = GenerateArgs(
            cluster_name=cluster["clusterName"],
            cluster_endpoint=cluster["clusterEndpoint"],
            machine_type=node["role"].replace("-", ""),
            machine_secrets=bundle(),
            talos_version=f"v1.{cluster['talosVersion'].split('.')[1]}",
            kubernetes_version=cluster["kubernetesVersion"].removeprefix("v"),
            patches=[*_installer_patches(values, folder), *(patch for text in texts for patch in _patches_in(text))],
        )
        yield f"{node['host']}.yaml", generate_configuration(arguments)


def _files_in(folder: Path) -> list[Path]:
    files = (Path(parent, name) for parent, _, names in os.walk(folder, followlinks=True) for name in names)
    return sorted(file for file in files if re.search(r"\.ya?ml", file.resolve().name))


def _patches_in(text: str) -> Iterator[str]:
    """Yield each document as a patch of its own."""
    for document in filter(None, load(text)):
        if not isinstance(document, dict):
            raise TypeError("topf accepts only strategic merge patches")
        yield dump([document])


def _installer_patches(values: dict[str, Any], folder: Path) -> list[str]:
    """Return patches that set the installer, and remove the disk that talosctl sets by default but topf does not."""
    image = _installer(values, folder)
    if values["talosVersion"].removeprefix("v").startswith("1.14."):
        header = {"apiVersion": "v1alpha1", "kind": "UnattendedInstallConfig"}
        return [json.dumps({**header, "$patch": "delete"}), json.dumps({**header, "installer": {"image": image}})]
    return [json.dumps({"machine": {"install": {"image": image, "disk": {"$patch": "delete"}}}})]


def _installer(values: dict[str, Any], folder: Path) -> str:
    settings = values | {key: value for key, value in values["node"].items() if value}
    schematic = settings.get("schematicId", PLAIN)
    if schematic.startswith("@"):
        schematic = hashlib.sha256(dump(load(_read(folder / schematic[1:], values))).encode()).hexdigest()
    kind = f"{settings.get('platform', 'metal')}-installer{'-secureboot' if settings.get('secureboot') else ''}"
    version = settings["talosVersion"].removeprefix("v")
    return f"{settings.get('factory', 'factory.talos.dev')}/{kind}/{schematic}:v{version}"


def _read(file: Path, values: Any) -> str:
    """Read a file. In a template, substitute expressions such as `{{ .Node.IP }}` and `{{ env "NAME" }}`."""

    def value(match: re.Match[str]) -> str:
        text = match["text"] or str(reduce(lambda parent, key: parent[key], match["field"].lower().split("."), values))
        return os.environ[text] if match["env"] else text

    action = r'\{\{ (?P<env>env )?(?:\.(?P<field>\S+)|"(?P<text>[^"]+)") }}'
    return _resolve(re.sub(action, value, file.read_text()) if file.suffix == ".tpl" else file.read_text())


def _resolve(text: str) -> str:
    return text.replace("ref+vault://", "hush-")
