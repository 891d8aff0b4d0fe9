"""A stack that was made of machine configurations makes the same ones."""

import json
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from tests.migration.talos.clusters import MACHINES, SHAPES, Shape, configurations


@pytest.mark.parametrize("name", SHAPES)
def test_the_stack_makes_what_the_machines_have(name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    shape = SHAPES[name]
    for machine, text in configurations(shape).items():
        (tmp_path / f"{machine}.yaml").write_text(text)
    code = main(["import", "talosctl", str(tmp_path), "--name", "imported", "--output", "json"])
    said = capsys.readouterr()
    found = json.loads(said.out)
    assert (found["differences"], found["blanks"], code) == ([], [], 0), said.out
    assert {each["check"] for each in found["waived"]} == shape.waived
    assert set(found["secrets"]) == {"machineSecrets", *shape.secrets}
    assert not [value for value in shape.secrets.values() if value in said.out]


@pytest.mark.parametrize(
    "shape",
    [
        pytest.param(shape, id=name, marks=[] if shape == Shape() else [pytest.mark.exhaustive])
        for name, shape in SHAPES.items()
    ],
)
def test_a_state_of_opentofu_is_the_same_to_it(
    shape: Shape, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    applied = [
        {"index_key": name, "attributes": {"node": MACHINES[name][0], "machine_configuration": text}}
        for name, text in configurations(shape).items()
    ]
    others = {"type": "proxmox_virtual_environment_vm", "name": "vm", "instances": [{"attributes": {}}]}
    resources = [others, {"type": "talos_machine_configuration_apply", "name": "this", "instances": applied}]
    (tmp_path / "state.json").write_text(json.dumps({"version": 4, "resources": resources}))
    code = main(["import", "tofu", str(tmp_path / "state.json"), "--name", "imported", "--output", "json"])
    found = json.loads(capsys.readouterr().out)
    assert (found["differences"], code) == ([], 0)


def test_a_program_that_is_missing_or_fails_is_said(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "secrets.yaml").touch()
    (tmp_path / "topf.yaml").write_text("nodes: []\n")
    monkeypatch.setenv("PATH", str(tmp_path))
    assert main(["import", "topf", str(tmp_path), "--name", "imported"]) == 1
    assert "topf is not on PATH" in capsys.readouterr().err
    (tmp_path / "topf").write_text("#!/bin/sh\necho no nodes >&2\nexit 3\n")
    (tmp_path / "topf").chmod(0o755)
    assert main(["import", "topf", str(tmp_path), "--name", "imported"]) == 1
    assert "topf ended with 3\n  no nodes" in capsys.readouterr().err


def test_a_copy_and_a_file_of_another_encoding_are_named_once(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    for machine, text in configurations(SHAPES["addresses_and_a_vip"]).items():
        (tmp_path / f"{machine}.yaml").write_text(text)
    copy = tmp_path / "copy.yaml"
    copy.write_text((tmp_path / "cp-1.yaml").read_text())
    assert main(["import", "talosctl", str(tmp_path), "--name", "imported"]) == 1
    assert len(capsys.readouterr().err.splitlines()) == 1
    copy.write_text("a: b", encoding="utf-16")
    assert main(["import", "talosctl", str(tmp_path), "--name", "imported"]) == 1
    assert capsys.readouterr().err == f"error: {copy} is not UTF-8 text: write it again as such\n"
