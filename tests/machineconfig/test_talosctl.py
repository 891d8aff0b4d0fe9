"""How ``talosctl validate`` is called and how its output is reported, using a fake talosctl."""

import json
import os
import stat
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig.checks import talosctl
from tests.machineconfig.queries import one_line, plan_errors
from tests.machineconfig.stacks import IN_FIELDS, raw
from tests.versions import TALOS

pytestmark = pytest.mark.slow

ERROR_OUTPUT = (
    "1 error occurred:\n\t* v1alpha1.Config: 1 error occurred:\n"
    '\t* machine.install.disk: disk "/dev/sda" is not to my liking\n'
)
SCRIPT = """#!/usr/bin/env python3
import json, os, pathlib, sys
folder = pathlib.Path(sys.argv[0]).parent
if sys.argv[1] == "version":
    print("Client VERSION")
    sys.exit(0)
config = pathlib.Path(sys.argv[sys.argv.index("--config") + 1])
call = {"arguments": sys.argv[1:], "mode": config.stat().st_mode & 0o777, "text": config.read_text()}
call["environment"] = sorted(os.environ)
(folder / f"call-{os.getpid()}.json").write_text(json.dumps(call))
sys.stderr.write(OUTPUT)
sys.exit(1 if OUTPUT else 0)
"""


def install(folder: Path, monkeypatch: pytest.MonkeyPatch, output: str = "", version: str = TALOS) -> Path:
    folder.mkdir()
    program = folder / "talosctl"
    program.write_text(SCRIPT.replace("OUTPUT", repr(output)).replace("VERSION", version))
    program.chmod(program.stat().st_mode | stat.S_IXUSR)
    monkeypatch.setenv("PATH", f"{folder}{os.pathsep}{os.environ['PATH']}")
    return folder


def calls(folder: Path) -> list[dict[str, Any]]:
    return [json.loads(file.read_text()) for file in folder.glob("call-*.json")]


def test_configs_differing_only_in_name_and_address_are_validated_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = install(tmp_path / "bin", monkeypatch)
    more = {"name": "w2", "role": "worker", "address": "192.168.1.123", "cores": 4, "memory": 8192, "diskSize": 40}
    assert plan_errors(tmp_path, {}, nodes=[*raw()["nodes"], more]) == ()
    assert len(calls(folder)) == 2, "a control plane and a worker"


def test_config_is_passed_in_a_private_temporary_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = install(tmp_path / "bin", monkeypatch)
    assert plan_errors(tmp_path, {}) == () and calls(folder)
    for call in calls(folder):
        assert call["arguments"][:4] == ["validate", "--mode", "metal", "--config"]
        assert len(call["arguments"]) == 5 and "machine:" not in " ".join(call["arguments"])
        assert call["mode"] == 0o600 and "clusterName: homelab" in call["text"]
        assert not Path(call["arguments"][4]).exists()


def test_talosctl_inherits_no_secret_variables(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("PULUMI_CONFIG", "ANY_OTHER"):
        monkeypatch.setenv(name, "plaintext")
    folder = install(tmp_path / "bin", monkeypatch)
    assert plan_errors(tmp_path, {}) == ()
    assert calls(folder)
    for call in calls(folder):
        assert not {"PULUMI_CONFIG", "ANY_OTHER"} & set(call["environment"])


def test_talosctl_error_is_located_at_the_patch(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    install(tmp_path / "bin", monkeypatch, ERROR_OUTPUT)
    assert plan_errors(tmp_path, {}, versions=IN_FIELDS) == (
        "patches/all/15-install.yaml.j2:7 (cp1, w1): machine.install.disk:"
        ' disk "/dev/sda" is not to my liking; fix the patch, or the stack file key that the patch reads'
        " [talosctl-refuses]",
    )


def test_secret_of_unknown_format_is_not_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program = install(tmp_path / "bin", monkeypatch, ERROR_OUTPUT) / "talosctl"
    accept_urls = "if 'tcp://' in config.read_text():\n    sys.exit(0)\nsys.stderr.write"
    program.write_text(program.read_text().replace("sys.stderr.write", accept_urls))
    endpoint = "machine: {logging: {destinations: [{endpoint: %s, format: json_lines}]}}\n"
    assert plan_errors(tmp_path, {"all/70-x.yaml.j2": endpoint % "{{ secret('log') | flow }}"}) == ()
    assert plan_errors(tmp_path, {"all/70-x.yaml.j2": endpoint % "udp://192.0.2.1:5"}) != ()


def test_already_rejected_config_is_not_validated_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = install(tmp_path / "bin", monkeypatch, ERROR_OUTPUT)
    text = one_line("KubeNodeConfig", "labels: {a/b/c: d}")
    lines = plan_errors(tmp_path, {"controlplane/70-x.yaml": text})
    assert [line.rpartition("[")[2] for line in lines] == ["talos-refuses]", "talosctl-refuses]"]
    assert len(calls(folder)) == 1, "only for the worker"


@pytest.mark.parametrize("version", ["v1.12.4", "nothing that is known"])
def test_older_talosctl_is_not_used(version: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = install(tmp_path / "bin", monkeypatch, ERROR_OUTPUT, version)
    assert plan_errors(tmp_path, {}) == ()
    assert calls(folder) == []


def test_hanging_talosctl_is_a_finding(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = install(tmp_path / "bin", monkeypatch)
    program = folder / "talosctl"
    program.write_text(program.read_text().replace("config = ", "import time; time.sleep(60); config = "))
    assert talosctl.client_version(str(program)) > (1, 0), "cache the version before lowering the timeout"
    monkeypatch.setattr(talosctl, "_TIMEOUT", 1)
    lines = plan_errors(tmp_path, {})
    assert lines == (
        "machine configuration (cp1, w1): talosctl validate did not finish; fix the patch, or the stack file key"
        " that the patch reads [talosctl-refuses]",
    )
