"""Write a random cluster as each source of an import has it."""

import json
import random
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from talos_stacks.core import tokens
from tests.cli.states import secret
from tests.machineconfig.stacks import write
from tests.migration.talos.clusters import DISK, MACHINES, OlderCluster, configurations, own_patches
from tests.migration.talos.generated import random_cluster
from tests.migration.talos.journey import RELEASES
from tests.migration.talos.projects import write_project

SOURCES = ("cluster", "talosctl", "talhelper", "topf", "tofu", "pulumi")
CERTIFICATE_NAME = "own.example.net"
_NODES = ("cp-1", "worker-1")
_ENDPOINT = "https://10.1.0.10:6443"


@dataclass(frozen=True)
class Source:
    """The ``arguments`` of an import, and the machine configs that the nodes have, by address."""

    arguments: list[str]
    configs: dict[str, str]


def write_source(source: str, seed: int, root: Path, monkeypatch: pytest.MonkeyPatch) -> Source:
    """Write a control plane node and a worker, with their own certificate names, on the Talos of their contract.

    ``cluster`` has no files, so it gets those of ``talosctl``.
    """
    example = random_cluster(random.Random(seed))
    shared = example.all
    if example.contract in ("v1.10", "v1.11"):  # these releases do not know the key
        shared = [patch.replace(", grubUseUKICmdline: false", "") for patch in shared]
    example = replace(
        example,
        image=f"{example.image.rpartition(':')[0]}:{RELEASES[example.contract]}",
        all=(*shared, f"machine: {{certSANs: [127.0.0.1, {CERTIFICATE_NAME}]}}"),
        controlplane=(*example.controlplane, f"cluster: {{apiServer: {{certSANs: [127.0.0.1, {CERTIFICATE_NAME}]}}}}"),
    )
    if source in _PROJECTS:
        project = write_project(source, _PROJECTS[source](example), root, monkeypatch)
        files = project.render()
        texts = {name: next(text for file, text in files.items() if name in file) for name in _NODES}
        arguments = project.arguments
    else:
        texts = {name: text for name, text in configurations(example).items() if name in _NODES}
        arguments = _write_state(source, texts, root) if source in _STATES else _write_configs(texts, root)
    return Source(arguments, {MACHINES[name][0]: text for name, text in texts.items()})


def _write_configs(texts, root):
    write(root / "configs", {f"{name}.yaml": text for name, text in texts.items()})
    nodes = [f"--{'worker' if 'worker' in name else 'control-plane'}={name}={MACHINES[name][0]}" for name in texts]
    return ["import", "talosctl", str(root / "configs"), *nodes]


def _write_state(source, texts, root):
    (root / "state.json").write_text(json.dumps(_STATES[source](texts)))
    return ["import", source, str(root / "state.json")]


def _tofu_state(texts):
    instances = [
        {"index_key": name, "attributes": {"node": MACHINES[name][0], "machine_configuration": text}}
        for name, text in texts.items()
    ]
    return {"resources": [{"type": "talos_machine_configuration_apply", "name": "this", "instances": instances}]}


def _pulumi_state(texts):
    resources = [
        {
            "urn": f"urn:pulumi:dev::old::{tokens.CONFIGURATION_APPLY}::{name}",
            "type": tokens.CONFIGURATION_APPLY,
            "custom": True,
            "outputs": {"node": MACHINES[name][0], "machineConfiguration": secret(text)},
        }
        for name, text in texts.items()
    ]
    return {"version": 3, "deployment": {"resources": resources}}


def _talhelper_project(example: OlderCluster):
    """Leave the hostname and the disk to talhelper. It reads variables and Go templates in a patch, so escape those."""
    files = {}

    def listed(level, patches):
        names = []
        for number, patch in enumerate(patches):
            if "diskSelector: {$patch: delete}" not in patch:
                names.append(f"patches/{level}/setting{number}.yaml")
                files[names[-1]] = patch.replace("$", "$$").replace("{{ a }}", "{{ `{{ a }}` }}")
        return [f"@./{name}" for name in names]

    cluster = {
        "endpoint": _ENDPOINT,
        "talosVersion": RELEASES[example.contract],
        "controlPlane": {"patches": listed("controller", example.controlplane)},
        "worker": {"patches": listed("worker", example.worker)},
        "patches": listed("global", example.all),
    }
    nodes = {name: {"patches": listed(name, own_patches(example, name)[:1])} for name in _NODES}
    return {"cluster": cluster, "nodes": nodes, "files": files}


def _topf_project(example: OlderCluster):
    # Unlike talosctl, topf names no default disk, so a config without the selector could not be installed.
    shared = (patch for patch in example.all if "diskSelector: {$patch: delete}" not in patch)
    folders = {"all": (DISK, *shared), "control-plane": example.controlplane, "worker": example.worker}
    folders |= {f"node/{name}": own_patches(example, name) for name in _NODES}
    files = {
        f"{folder}/{number:02}-setting{number}.yaml": patch
        for folder, patches in folders.items()
        for number, patch in enumerate(patches)
    }
    cluster = {"clusterEndpoint": _ENDPOINT, "talosVersion": RELEASES[example.contract].removeprefix("v")}
    return {"cluster": cluster, "files": {"all/disk.yaml": None, "all/name.yaml.tpl": None, **files}}


_STATES = {"tofu": _tofu_state, "pulumi": _pulumi_state}
_PROJECTS = {"talhelper": _talhelper_project, "topf": _topf_project}
