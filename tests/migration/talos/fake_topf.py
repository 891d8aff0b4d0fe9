"""A fake topf, because the Go module proxy does not serve the real one.

The rules are those of topf 0.5: internal/topf/nodes.go, internal/topf/node.go and pkg/config/patches.go. It never sets
a hostname. Of Go's templates, it knows only fields and ``env``.
"""

import hashlib
import json
import os
import re
from collections.abc import Iterator
from functools import reduce
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.machinery import GenerateArgs, generate_configuration
from talos_stacks.machinery.yaml.emit import dump
from tests.migration.talos.clusters import PLAIN, bundle

_OPTIONS = "--topfconfig=topf.yaml --nodes-filter=.* render --output"


def install(project: Path, programs: Path) -> None:
    """Render an unencrypted project, and write a ``topf`` that outputs the result if it gets the expected options."""
    rendered = programs / "rendered"
    rendered.mkdir()
    for name, text in _render(project):
        (rendered / name).write_text(text)
    (programs / "topf").write_text(f'#!/bin/sh\nall="$*"\ncp {rendered}/* "${{all#"{_OPTIONS} "}}"\n')
    (programs / "topf").chmod(0o755)


def _render(folder: Path) -> Iterator[tuple[str, str]]:
    """Yield file names and configs. Patch order: the installer, then all nodes, the role and the host."""
    cluster = yaml.safe_load((folder / "topf.yaml").read_text())
    root = folder / cluster.get("patchesDir", "")
    for node in cluster["nodes"]:
        levels = ("all", node["role"], f"node/{node['host']}")
        files = [file for level in levels for file in sorted((root / level).rglob("*.y*ml*"))]
        patches = [
            _installer_patch(cluster | node, folder),
            *(_render_patch(file, {**cluster, "node": node}) for file in files),
        ]
        arguments = GenerateArgs(
            cluster["clusterName"],
            cluster["clusterEndpoint"],
            node["role"].replace("-", ""),
            bundle(),
            f"v1.{cluster['talosVersion'].split('.')[1]}",
            cluster["kubernetesVersion"].removeprefix("v"),
            patches,
        )
        yield f"{node['host']}.yaml", generate_configuration(arguments)


def _installer_patch(settings: dict[str, Any], folder: Path) -> str:
    image = _installer(settings, folder)
    if settings["talosVersion"].startswith("1.14."):
        return json.dumps({"apiVersion": "v1alpha1", "kind": "UnattendedInstallConfig", "installer": {"image": image}})
    return json.dumps({"machine": {"install": {"image": image}}})


def _installer(settings: dict[str, Any], folder: Path) -> str:
    schematic = settings.get("schematicId", PLAIN)
    if schematic.startswith("@"):
        schematic = hashlib.sha256(dump([yaml.safe_load((folder / schematic[1:]).read_text())]).encode()).hexdigest()
    kind = f"{settings.get('platform', 'metal')}-installer{'-secureboot' if settings.get('secureboot') else ''}"
    return f"{settings.get('factory', 'factory.talos.dev')}/{kind}/{schematic}:v{settings['talosVersion']}"


def _render_patch(file: Path, values: Any) -> str:
    """Read a patch. In a template, substitute expressions such as `{{ .Node.IP }}` and `{{ env "NAME" }}`."""

    def value(match: re.Match[str]) -> str:
        if match["variable"]:
            return os.environ[match["variable"]]
        return str(reduce(lambda parent, key: parent[key], match["field"].lower().split("."), values))

    action = r'\{\{ (?:\.(?P<field>\S+)|env "(?P<variable>\w+)") }}'
    return re.sub(action, value, file.read_text()) if file.suffix == ".tpl" else file.read_text()
