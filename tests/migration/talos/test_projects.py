"""Projects of talhelper and topf become stacks. A stand-in takes the place of each program, with its options."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.cli.main import main
from tests.machineconfig.stacks import write
from tests.migration.talos import renderers
from tests.migration.talos.clusters import Shape

OPTIONS = {
    "talhelper": "genconfig --config-file talconfig.yaml --no-gitignore --offline-mode --out-dir",
    "topf": "--topfconfig=topf.yaml --nodes-filter=.* render --output",
}
PROJECTS = {each: yaml.safe_load(Path(__file__).with_name(f"{each}.yaml").read_text()) for each in OPTIONS}
FIRST = "addresses_by_dhcp"
USUAL = Shape.waived | {"machine-certificate"}
"""What is waived wherever DHCP gives the addresses."""


@pytest.fixture(autouse=True)
def _stand_ins_come_first(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")


def laid_out(program: str, project: dict[str, Any], folder: Path) -> list[str]:
    """Write a project and the stand-in that has rendered it; return the command line that imports it."""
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
def test_the_stack_makes_what_the_program_renders(
    program: str, name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    project = PROJECTS[program][name]
    code = main([*laid_out(program, project, tmp_path), *project.get("options", ())])
    said = capsys.readouterr()
    assert code == 0 and "hush" not in said.out, said.err + said.out
    cluster = yaml.safe_load(json.loads(said.out)["files"]["Pulumi.imported.yaml"])["config"]["talos-stacks:cluster"]
    assert cluster | project.get("has", {}) == cluster
    assert {each["check"] for each in cluster.get("waivers", ())} - USUAL == set(project.get("waived", ()))
    addresses = {node["name"]: node["address"] for node in cluster["nodes"]}
    assert addresses.keys() == {"cp-1", "worker-1", *project.get("nodes", ())}
    assert (addresses["cp-1"], addresses["worker-1"]) == ("10.1.0.11", "10.1.0.21")


def test_an_address_that_only_dns_knows_is_asked_for(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(laid_out("topf", PROJECTS["topf"]["hosts_that_only_dns_knows"], tmp_path)) == 1
    assert "cp-1 has no address of its own; say where it is: --control-plane cp-1=ADDRESS" in capsys.readouterr().err


@pytest.mark.parametrize(("program", "file"), [("talhelper", "talsecret.yaml"), ("topf", "secrets.yaml")])
def test_a_project_without_its_secrets_is_refused_before_the_program_makes_new_ones(
    program: str, file: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(laid_out(program, {"files": {file: None}}, tmp_path)) == 1
    assert "is missing: put the machine secrets of the cluster there" in capsys.readouterr().err
