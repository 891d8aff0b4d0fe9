"""What ``talos-stacks lab`` and ``rehearse`` reject before they start anything."""

import os
import socket
import sys
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from talos_stacks.engine.statefiles import StateFiles
from talos_stacks.simulator import control
from tests.simulator.simulation.support import LOOPBACK, STACK, Lab


def test_non_loopback_addresses_require_a_namespace(lab: Lab) -> None:
    result = lab.in_process("start", "trial", LAB_NETWORK="loopback")
    assert result.returncode == 1
    assert result.stderr.startswith(
        "error: Pulumi.trial.yaml uses addresses outside 127.0.0.0/8 (192.168.7.11, 192.168.7.21 and 192.168.7.5), "
        "which need an isolated network, but "
    )
    assert not lab.run().folder.exists()


def test_ports_in_use_are_reported_before_anything_starts(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    with socket.create_server(("127.0.77.11", 50000)), socket.create_server(("127.0.77.5", 6443)):
        result = lab.in_process("start", "trial", LAB_NETWORK="loopback")
    assert result.returncode == 1
    assert result.stderr == (
        "error: the lab for stack trial cannot listen on 127.0.77.11:50000 and 127.0.77.5:6443: address in use."
        " If a lab of another checkout is running, run `talos-stacks lab down` there;"
        " otherwise stop the process that uses the port\n"
    )
    assert not lab.run().folder.exists()


def test_status_without_labs_names_a_target_that_projects_have(lab: Lab) -> None:
    assert lab.in_process("status").stdout == "no lab is running; start one with `talos-stacks rehearse --stack NAME`\n"


def test_unsupported_platform_is_rejected(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(STACK.replace("bare-metal", "vsphere"))
    result = lab.in_process("rehearse", "trial")
    assert result.returncode == 1
    assert (
        "the lab cannot simulate the platform vsphere; it supports bare-metal, openstack, proxmox and scaleway"
        in result.stderr
    )


@pytest.mark.parametrize("name", ["..", "../project", "a/b/..", ".engine"])
def test_down_rejects_an_invalid_stack_name(lab: Lab, name: str) -> None:
    result = lab.in_process("down", name)
    assert result.returncode == 1
    assert f"{name!r} is not a valid stack name" in result.stderr
    assert lab.project.exists()


def test_pending_operations_are_read_from_the_state(tmp_path: Path) -> None:
    stacks = tmp_path / ".pulumi" / "stacks" / "talos-stacks"
    stacks.mkdir(parents=True)
    files = StateFiles(f"file://{tmp_path}", "trial")
    assert files.pending_operations() == []
    for latest, count in [("null", 0), ("{}", 0), ('{"pending_operations": [{"type": "creating"}]}', 1), ("{", 0)]:
        (stacks / "trial.json").write_text(f'{{"version": 3, "checkpoint": {{"latest": {latest}}}}}')
        assert len(files.pending_operations()) == count


def test_unusable_lab_home_is_rejected(lab: Lab, tmp_path: Path) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    (file := tmp_path / "file").touch()
    (loop := tmp_path / "loop").symlink_to("loop")
    for home, reason in [
        (file, f"{file} is a file"),
        (file / "below", f"{file} is a file"),
        (loop, "it is a symlink loop"),
        (tmp_path / "a:b", "a folder on PATH cannot contain ':'"),
        (tmp_path / ("a" * 300), "File name too long"),
    ]:
        error = f"error: LAB_HOME is '{home}': {reason}; set it to a folder, or unset it to use .lab/ in the project\n"
        for command in (["rehearse", "trial"], ["status"], ["down"]):
            result = lab.in_process(*command, LAB_HOME=str(home))
            assert (result.returncode, result.stdout, result.stderr) == (1, "", error)


@pytest.mark.parametrize(
    ("variable", "value", "message"),
    [
        ("LAB_PLUGINS", "rael", "set it to 'real', or unset it to use the fake Talos provider"),
        ("LAB_NETWORK", "none", "set it to 'loopback', or unset it to use an isolated network where possible"),
        ("LAB_IMPORT", "true", "set it to 'yes', or unset it to generate machine secrets"),
        ("LAB_SPEED", "fast", "it must be a positive number of simulated seconds per real second"),
    ],
)
def test_invalid_variable_value_is_rejected(lab: Lab, variable: str, value: str, message: str) -> None:
    for command in ("start", "rehearse"):
        result = lab.in_process(command, "trial", **{variable: value})
        assert (result.returncode, result.stderr) == (1, f"error: {variable} is {value!r}; {message}\n")
    assert not lab.home.exists()


def test_all_findings_are_reported_before_anything_starts(lab: Lab, capsys: pytest.CaptureFixture[str]) -> None:
    invalid = LOOPBACK.replace("role: worker", "role: servant").replace("interface: eth0", "interfaces: eth0")
    (lab.project / "Pulumi.trial.yaml").write_text(invalid)
    result = lab("rehearse", "trial")
    assert result.returncode == 1
    main(["check", "--project", str(lab.project), "--stack", "trial"])
    checked = capsys.readouterr()
    assert result.stdout == checked.out
    assert "nodes[1].role" in checked.out and "network.interfaces" in checked.out
    assert result.stderr == f"{checked.err}error: nothing was started\n"
    assert not lab.home.exists()


def test_control_client_explains_a_missing_simulator(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(
        control.ControlError, match=r"cannot connect to a lab at .*; start one with `talos-stacks rehearse "
    ):
        control.list_machines(at=tmp_path / "none.sock")
    monkeypatch.delenv(control.SOCKET_VARIABLE, raising=False)
    with pytest.raises(control.ControlError, match="LAB_SOCKET is not set; run this command inside a lab"):
        control.list_machines()


def test_missing_real_plugins_are_reported(lab: Lab, tmp_path: Path) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    path = os.pathsep.join([str(Path(sys.executable).parent), "/usr/bin", "/bin"])
    home = tmp_path / "pulumi-home"
    result = lab.in_process("start", "trial", LAB_PLUGINS="real", PATH=path, PULUMI_HOME=str(home))
    assert result.returncode == 1
    assert result.stderr.startswith(
        f"error: LAB_PLUGINS=real: cannot find pulumi-resource-talos on PATH or in {home}/plugins; install it"
    )


def test_stack_without_a_cluster_requires_a_namespace(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text("config: {}\n")
    result = lab.in_process("start", "trial", LAB_NETWORK="loopback")
    assert "has its topology, so its lab needs an isolated" in result.stderr


def test_run_needs_a_command(lab: Lab) -> None:
    assert lab.in_process("run", "trial").stderr.startswith("error: missing command")
