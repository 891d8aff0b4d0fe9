"""Machines run what another tool rendered. After the import, the first update changes none of them.

Each tool has one story here. ``test_projects.py`` and ``test_round_trip.py`` in tests/migration/talos compare the
configs of all other projects and files, in process.
"""

from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.e2e.support.foreign_cluster import STACK, ForeignCluster
from tests.e2e.support.rehearsal import Rehearsal
from tests.migration.talos.clusters import EXAMPLES, MACHINES, configurations
from tests.migration.talos.projects import PROJECTS, addresses_in, write_project

pytestmark = pytest.mark.stack

Capture = pytest.CaptureFixture[str]


def prepare_project(
    tool: str, name: str, root: Path, monkeypatch: pytest.MonkeyPatch
) -> tuple[list[str], dict[str, str]]:
    """Return the arguments that import a project, and its tool's machine configs by address."""
    described = PROJECTS[tool][name]
    project = write_project(tool, described, root, monkeypatch)
    files = project.render()
    hosts = {"cp-1", *described.get("nodes", ()), *(Path(file).stem for file in files)}

    def config_of(node: str) -> str:
        """A node without a config of its own shares the config of worker-1."""
        return files[min((file for file in files if (node if node in hosts else "worker-1") in file), key=len)]

    return project.arguments, {address: config_of(node) for node, address in addresses_in(described).items()}


def assert_first_update_changes_nothing(
    rehearsal: Rehearsal, arguments: Sequence[str], configs: dict[str, str], capsys: Capture
) -> None:
    """Build a cluster from ``configs``, import it with ``arguments``, and run the first update."""
    cluster = ForeignCluster.build(rehearsal, arguments, configs, capsys)
    cluster.import_with(arguments)
    cluster.assert_first_update_changes_nothing()


def test_imported_project_is_unchanged_and_then_upgrades(
    rehearsal: Rehearsal, tmp_path: Path, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    project = prepare_project("talhelper", "encrypted_values_everywhere", tmp_path, monkeypatch)
    assert_first_update_changes_nothing(rehearsal, *project, capsys)
    schematics = {name: machine["schematic"] for name, machine in rehearsal.machines().items()}
    rehearsal.pulumi("config", "set", "--path", "talos-stacks:cluster.versions.talos", "v1.14.1", *STACK)
    rehearsal.up(*STACK)
    assert {name: (machine["talos"], machine["schematic"]) for name, machine in rehearsal.machines().items()} == {
        name: ("v1.14.1", schematic) for name, schematic in schematics.items()
    }


def test_first_update_of_imported_project_changes_nothing(
    rehearsal: Rehearsal, tmp_path: Path, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    project = prepare_project("topf", "no_host_names_and_one_host_that_ends_like_another", tmp_path, monkeypatch)
    assert_first_update_changes_nothing(rehearsal, *project, capsys)


def test_first_update_of_imported_files_changes_nothing(rehearsal: Rehearsal, tmp_path: Path, capsys: Capture) -> None:
    configs, folder = configurations(EXAMPLES["volumes_and_a_firewall"]), tmp_path / "configs"
    folder.mkdir()
    for node, text in configs.items():
        (folder / f"{node}.yaml").write_text(text)
    by_address = {MACHINES[node][0]: text for node, text in configs.items()}
    assert_first_update_changes_nothing(rehearsal, ["import", "talosctl", str(folder)], by_address, capsys)
