"""Import of projects, with the real talhelper and a fake topf."""

import json
from pathlib import Path

import pytest
import yaml

from talos_stacks.cli.main import main
from tests.migration.talos.projects import PROJECTS, addresses_in, write_project

pytestmark = pytest.mark.needs("talhelper")

Capture = pytest.CaptureFixture[str]


@pytest.mark.parametrize(("tool", "name"), [(tool, name) for tool in PROJECTS for name in PROJECTS[tool]])
def test_imported_stack_reproduces_rendered_configs(
    tool: str, name: str, tmp_path: Path, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    project = PROJECTS[tool][name]
    code = main([*write_project(tool, project, tmp_path, monkeypatch).arguments, "--name=imported", "--output=json"])
    output = capsys.readouterr()
    assert code == 0 and "hush" not in output.out + output.err, output.err + output.out
    files = json.loads(output.out)["files"]
    cluster = yaml.safe_load(files["Pulumi.imported.yaml"])["config"]["talos-stacks:cluster"]
    assert cluster | project.get("has", {}) == cluster
    assert {waiver["check"] for waiver in cluster.get("waivers", ())} == set(project.get("waived", ()))
    assert {node["name"]: node["address"] for node in cluster["nodes"]} == addresses_in(project)
    assert [text for text in project.get("plaintext", ()) if text not in "".join(files.values())] == []


def test_node_known_only_by_dns_name_needs_address(
    tmp_path: Path, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    project = write_project(
        "topf", PROJECTS["topf"]["hosts_that_only_dns_knows"] | {"options": []}, tmp_path, monkeypatch
    )
    assert main([*project.arguments, "--name=imported"]) == 1
    assert "cp-1 has no static address; pass --control-plane cp-1=ADDRESS" in capsys.readouterr().err


@pytest.mark.parametrize(("tool", "file"), [("talhelper", "talsecret.yaml"), ("topf", "secrets.yaml")])
def test_missing_secrets_are_rejected_before_tool_generates_them(
    tool: str, file: str, tmp_path: Path, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert main([*write_project(tool, {"files": {file: None}}, tmp_path, monkeypatch).arguments, "--name=x"]) == 1
    assert "is missing; put the cluster's machine secrets there" in capsys.readouterr().err


def test_all_of_talhelpers_reasons_are_shown(tmp_path: Path, capsys: Capture, monkeypatch: pytest.MonkeyPatch) -> None:
    broken = {"cluster": {"kubernetesVersion": None}, "nodes": {"worker-1": {"installDiskSelector": None}}}
    assert main([*write_project("talhelper", broken, tmp_path, monkeypatch).arguments, "--name=imported"]) == 1
    error = capsys.readouterr().err
    assert error.startswith("error: talhelper exited with code 1\n")
    assert 'field: "kubernetesVersion"' in error and 'field: "nodes[1].installDisk"' in error
