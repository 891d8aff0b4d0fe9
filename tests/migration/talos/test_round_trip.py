"""An imported stack generates the same machine configs that it was imported from."""

import json
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from tests.documents import document
from tests.migration.talos.clusters import EXAMPLES, MACHINES, ExampleCluster, OlderCluster, configurations
from tests.migration.talos.projects import encrypt

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("name", EXAMPLES)
def test_imported_stack_reproduces_machine_configs(
    name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    example = EXAMPLES[name]
    for machine, text in configurations(example).items():
        (tmp_path / f"{machine}.yaml").write_text(text)
    code = main(["import", "talosctl", str(tmp_path), "--name", "imported", "--output", "json"])
    output = capsys.readouterr()
    result = json.loads(output.out)
    assert (result["differences"], result["blanks"], code) == ([], [], 0), output.out
    assert {finding["check"] for finding in result["waived"]} == example.waived
    assert set(result["secrets"]) == {"machineSecrets", *example.secrets}
    assert not [value for value in example.secrets.values() if value in output.out]


def test_import_from_opentofu_state_reproduces_machine_configs(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    applied = [
        {"index_key": name, "attributes": {"node": MACHINES[name][0], "machine_configuration": text}}
        for name, text in configurations(ExampleCluster()).items()
    ]
    others = {"type": "proxmox_virtual_environment_vm", "name": "vm", "instances": [{"attributes": {}}]}
    resources = [others, {"type": "talos_machine_configuration_apply", "name": "this", "instances": applied}]
    (tmp_path / "state.json").write_text(json.dumps({"version": 4, "resources": resources}))
    code = main(["import", "tofu", str(tmp_path / "state.json"), "--name", "imported", "--output", "json"])
    result = json.loads(capsys.readouterr().out)
    assert (result["differences"], code) == ([], 0)


@pytest.mark.parametrize(
    "example",
    [
        ExampleCluster(all=(document("UnattendedInstallConfig", **{"$patch": "delete"}),)),
        OlderCluster(all=("machine: {install: {disk: {$patch: delete}, diskSelector: {$patch: delete}}}",)),
    ],
    ids=["documents", "fields"],
)
def test_config_without_an_install_disk_leaves_only_that_key_blank(
    example: ExampleCluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "cp-1.yaml").write_text(configurations(example)["cp-1"])
    version = f"--talos-version={example.image.rpartition(':')[2]}"
    code = main(["import", "talosctl", str(tmp_path), "--name", "imported", version, "--output", "json"])
    output = capsys.readouterr()
    assert code == 2, output.err
    result = json.loads(output.out)
    assert (result["differences"], result["blanks"]) == ([], ["nodes[0].installDisk"])


def test_missing_or_failing_tool_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "secrets.yaml").write_text("{}")
    (tmp_path / "topf.yaml").write_text("nodes: []\n")
    monkeypatch.setenv("PATH", str(tmp_path))
    assert main(["import", "topf", str(tmp_path), "--name", "imported"]) == 1
    assert "topf is needed to render the machine configs but is not on PATH" in capsys.readouterr().err
    (tmp_path / "topf").write_text("#!/bin/sh\necho no nodes >&2\nexit 3\n")
    (tmp_path / "topf").chmod(0o755)
    assert main(["import", "topf", str(tmp_path), "--name", "imported"]) == 1
    assert "topf exited with code 3\n  no nodes" in capsys.readouterr().err


def test_duplicate_and_non_utf8_files_are_reported_once(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    for machine, text in configurations(EXAMPLES["addresses_and_a_vip"]).items():
        (tmp_path / f"{machine}.yaml").write_text(text)
    copy = tmp_path / "copy.yaml"
    copy.write_text((tmp_path / "cp-1.yaml").read_text())
    assert main(["import", "talosctl", str(tmp_path), "--name", "imported"]) == 1
    assert len(capsys.readouterr().err.splitlines()) == 1
    copy.write_text("a: b", encoding="utf-16")
    assert main(["import", "talosctl", str(tmp_path), "--name", "imported"]) == 1
    assert capsys.readouterr().err == f"error: {copy} is not UTF-8 text; convert it to UTF-8\n"


def test_encrypted_configs_are_decrypted_and_their_values_stay_secret(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    texts = configurations(ExampleCluster(all=(document("KubeNodeConfig", annotations={"motto": "hush-hush"}),)))
    (tmp_path / "cp-1.yaml").write_text(texts["cp-1"])
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    encrypt(
        {"cp-1.yaml": "^(key|crt|token|id|secret|motto|cert|privateKey|clusterID|clusterSecret)$"},
        tmp_path,
        tmp_path,
        monkeypatch,
    )
    code = main(["import", "talosctl", str(tmp_path), "--name", "imported", "--output", "json"])
    output = capsys.readouterr()
    assert (code, "motto: {{ secret(" in output.out, "hush" in output.out) == (0, True, False), output.err
