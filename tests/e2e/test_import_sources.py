"""Machines run what another tool rendered. After the import, the first update changes none of them."""

import json
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.cli.main import main
from talos_stacks.machineconfig.diff import normalize_configs
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.secrets import write_secrets_yaml
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.talos_api import create_cluster_from, read_machines
from tests.migration.talos.clusters import EXAMPLES, MACHINES, bundle, configurations
from tests.migration.talos.projects import PROJECTS, addresses_in, write_project
from tests.waiting import eventually

pytestmark = pytest.mark.stack

Capture = pytest.CaptureFixture[str]
STACK = ("--stack", "imported")
DISRUPTIVE_EVENTS = {"etcd-bootstrap", "etcd-left", "cordoned", "install", "reboot", "boot", "reset", "wiped"}
UPGRADED = ("talhelper", "encrypted_values_everywhere")
IN_CI = {("topf", "no_host_names_and_one_host_that_ends_like_another")}


def prepare_project(
    tool: str, name: str, root: Path, monkeypatch: pytest.MonkeyPatch
) -> tuple[list[str], dict[str, str]]:
    """Return the arguments that import a project, and its tool's machine configs by address."""
    described = PROJECTS[tool][name]
    project = write_project(tool, described, root, monkeypatch)
    files, hosts = project.render(), {"cp-1", *described.get("nodes", ())}

    def config_of(node: str) -> str:
        """A node that the project does not list shares the config of worker-1."""
        return files[min((file for file in files if (node if node in hosts else "worker-1") in file), key=len)]

    return project.arguments, {address: config_of(node) for node, address in addresses_in(described).items()}


def assert_first_update_changes_nothing(
    rehearsal: Rehearsal, arguments: Sequence[str], configs: dict[str, str], capsys: Capture
) -> None:
    """Build a cluster from ``configs``, import it with ``arguments``, and run the first update."""
    capsys.readouterr()
    assert main([*arguments, "--name=draft", "--output=json"]) == 0  # tells the lab which hardware to provide
    draft = json.loads(capsys.readouterr().out)["files"]["Pulumi.draft.yaml"]
    rehearsal.topology = yaml.safe_load(draft)["config"]["talos-stacks:cluster"]
    # The other tool has uploaded its schematics. The lab's factory has those that a patch mentions.
    installers = {parse_configuration(text).find("machine", "install", "image") for text in configs.values()}
    rehearsal.patch("all/69-uploaded.yaml.j2", f"{{# {' '.join(installers)} #}}")
    rehearsal.write()
    rehearsal.start()
    talosconfig = rehearsal.call(create_cluster_from, write_secrets_yaml(bundle()), configs)
    eventually(lambda: all(machine["joined"] for machine in rehearsal.machines().values()), what="every Node")
    before, since = observe(rehearsal, talosconfig, configs), len(rehearsal.journal())

    out = rehearsal.run.project  # Pulumi reads stack files from here in a lab, but patches from the project.
    options = ("--name=imported", f"--project={rehearsal.project}", f"--out={out}")
    rehearsal.command(sys.executable, "-m", "talos_stacks.cli", *arguments, *options)
    if (out / "patches").exists():
        shutil.copytree(out / "patches", rehearsal.project / "patches", dirs_exist_ok=True)
    output = rehearsal.up(*STACK)

    assert observe(rehearsal, talosconfig, configs) == before
    assert [entry for entry in rehearsal.journal()[since:] if entry["event"] in DISRUPTIVE_EVENTS] == []
    assert rehearsal.journal("violation") == []
    written = (file.read_text() for file in out.rglob("*.y*ml*"))
    assert not [text for text in (output, *written) if "hush" in text]


def observe(rehearsal: Rehearsal, talosconfig: str, configs: dict[str, str]) -> dict[str, Any]:
    """Return each machine's config as Talos decodes it, its boot ID, hostname, version and schematic."""
    read = rehearsal.call(read_machines, talosconfig, list(configs))
    return {
        machine["address"]: {
            "config": normalize_configs([read[machine["address"]]["config"]], machine["talos"])[0],
            "boot": read[machine["address"]]["boot"],
            **{key: machine[key] for key in ("hostname", "talos", "schematic")},
        }
        for machine in rehearsal.machines().values()
    }


@pytest.mark.exhaustive
def test_imported_project_is_unchanged_and_then_upgrades(
    rehearsal: Rehearsal, tmp_path: Path, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert_first_update_changes_nothing(rehearsal, *prepare_project(*UPGRADED, tmp_path, monkeypatch), capsys)
    schematics = {name: machine["schematic"] for name, machine in rehearsal.machines().items()}
    rehearsal.pulumi("config", "set", "--path", "talos-stacks:cluster.versions.talos", "v1.14.1", *STACK)
    rehearsal.up(*STACK)
    assert {name: (machine["talos"], machine["schematic"]) for name, machine in rehearsal.machines().items()} == {
        name: ("v1.14.1", schematic) for name, schematic in schematics.items()
    }


@pytest.mark.parametrize(
    ("tool", "name"),
    [
        pytest.param(tool, name, marks=[] if (tool, name) in IN_CI else [pytest.mark.exhaustive])
        for tool in PROJECTS
        for name in PROJECTS[tool]
        if (tool, name) != UPGRADED
    ],
)
def test_first_update_of_imported_project_changes_nothing(
    tool: str, name: str, rehearsal: Rehearsal, tmp_path: Path, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert_first_update_changes_nothing(rehearsal, *prepare_project(tool, name, tmp_path, monkeypatch), capsys)


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", EXAMPLES)
def test_first_update_of_imported_files_changes_nothing(
    name: str, rehearsal: Rehearsal, tmp_path: Path, capsys: Capture
) -> None:
    configs, folder = configurations(EXAMPLES[name]), tmp_path / "configs"
    folder.mkdir()
    for node, text in configs.items():
        (folder / f"{node}.yaml").write_text(text)
    by_address = {MACHINES[node][0]: text for node, text in configs.items()}
    assert_first_update_changes_nothing(rehearsal, ["import", "talosctl", str(folder)], by_address, capsys)
