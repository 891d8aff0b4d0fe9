"""Import of talhelper and topf projects. Each tool is replaced by a fake that accepts only the expected options."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.cli.main import main
from tests.machineconfig.stacks import write
from tests.migration.talos import renderers
from tests.migration.talos.clusters import ExampleCluster

OPTIONS = {
    "talhelper": "genconfig --config-file talconfig.yaml --no-gitignore --offline-mode --out-dir",
    "topf": "--topfconfig=topf.yaml --nodes-filter=.* render --output",
}
PROJECTS = {tool: yaml.safe_load(Path(__file__).with_name(f"{tool}.yaml").read_text()) for tool in OPTIONS}
FIRST = "addresses_by_dhcp"
USUAL = ExampleCluster.waived | {"machine-certificate"}
"""The checks that are waived for every cluster with DHCP addresses."""


@pytest.fixture(autouse=True)
def _fake_tools_on_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")


def write_project(program: str, project: dict[str, Any], folder: Path) -> list[str]:
    """Write a project and its fake tool, and return the arguments that import it."""
    first = PROJECTS[program][FIRST]
    cluster, nodes, files = (first[key] | project.get(key, {}) for key in ("cluster", "nodes", "files"))
    cluster["nodes"] = [first["nodes"].get(name, {}) | node for name, node in nodes.items()]
    file = folder / ("topf.yaml" if program == "topf" else "talconfig.yaml")
    file.write_text(yaml.safe_dump(cluster, sort_keys=False))
    write(folder, {name: text for name, text in files.items() if text is not None})
    write(folder / "made", dict(getattr(renderers, program)(folder)))
    (folder / program).write_text(f'#!/bin/sh\nall="$*"\ncp made/* "${{all#"{OPTIONS[program]} "}}"\n')
    (folder / program).chmod(0o755)
    return ["import", program, str(folder if program == "topf" else file), "--name=imported", "--output=json"]


@pytest.mark.parametrize(("program", "name"), [(program, name) for program in PROJECTS for name in PROJECTS[program]])
def test_imported_stack_reproduces_rendered_configs(
    program: str, name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    project = PROJECTS[program][name]
    code = main([*write_project(program, project, tmp_path), *project.get("options", ())])
    output = capsys.readouterr()
    assert code == 0 and "hush" not in output.out, output.err + output.out
    cluster = yaml.safe_load(json.loads(output.out)["files"]["Pulumi.imported.yaml"])["config"]["talos-stacks:cluster"]
    assert cluster | project.get("has", {}) == cluster
    assert {waiver["check"] for waiver in cluster.get("waivers", ())} - USUAL == set(project.get("waived", ()))
    addresses = {node["name"]: node["address"] for node in cluster["nodes"]}
    assert addresses.keys() == {"cp-1", "worker-1", *project.get("nodes", ())}
    assert (addresses["cp-1"], addresses["worker-1"]) == ("10.1.0.11", "10.1.0.21")


def test_node_known_only_by_dns_name_needs_address(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(write_project("topf", PROJECTS["topf"]["hosts_that_only_dns_knows"], tmp_path)) == 1
    assert "cp-1 has no static address; pass --control-plane cp-1=ADDRESS" in capsys.readouterr().err


@pytest.mark.parametrize(("program", "file"), [("talhelper", "talsecret.yaml"), ("topf", "secrets.yaml")])
def test_missing_secrets_are_rejected_before_tool_generates_them(
    program: str, file: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(write_project(program, {"files": {file: None}}, tmp_path)) == 1
    assert "is missing; put the cluster's machine secrets there" in capsys.readouterr().err
