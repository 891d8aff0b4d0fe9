"""``talos-stacks lab`` end to end, with a minimal Pulumi program."""

import os
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from talos_stacks.engine.statefiles import StateFiles
from talos_stacks.simulator import control
from talos_stacks.simulator.faults import EVERY
from talos_stacks.simulator.lab import lifecycle
from talos_stacks.simulator.networking import namespace
from tests.checkout import ROOT, VERSION
from tests.simulator.simulation.support import STACK, Lab
from tests.waiting import eventually

pytestmark = pytest.mark.exhaustive

needs_namespaces = pytest.mark.skipif(
    namespace.unavailable_reason() is not None, reason=f"{namespace.unavailable_reason()}"
)
LOOPBACK = STACK.replace("192.168.7.", "127.0.77.")
UNKNOWN_STACK = "no stack nope in {}; available stacks: other, trial\n"


def processes_of(home: Path) -> list[str]:
    """Return the command lines of all processes that belong to the labs in ``home``."""
    commands = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                if str(home).encode() in (entry / "environ").read_bytes():
                    commands.append((entry / "cmdline").read_bytes().replace(b"\0", b" ").decode())
            except OSError:
                continue
    return [command for command in commands if command and "pytest" not in command]


@needs_namespaces
def test_up_uses_the_stack_addresses_and_down_leaves_nothing(lab: Lab) -> None:
    up = lab("rehearse", "trial")
    assert up.returncode == 0, up.stdout + up.stderr
    run = lab.run()
    assert "talos-stacks lab down --stack trial" in up.stdout
    assert {path.stat().st_mode & 0o077 for path in (run.folder, run.passphrase, run.socket)} == {0}
    output = lab("run", "trial", "--", "pulumi", "stack", "output", "--json")
    assert output.stdout.strip() == '{\n  "password": "[secret]"\n}'
    assert [machine["address"] for machine in control.list_machines(at=run.socket)] == ["192.168.7.11", "192.168.7.21"]
    assert (lab.project / "Pulumi.trial.yaml").read_text() == STACK

    down = lab("down", "trial")
    assert (down.returncode, run.folder.exists(), run.socket.exists()) == (0, False, False)
    eventually(lambda: not processes_of(lab.home), what="every process to end")
    again = lab("down", "trial")
    assert (again.returncode, again.stdout) == (0, "the lab for stack trial is not running\n")


@pytest.mark.parametrize("command", ["start", "rehearse"])
def test_concurrent_commands_start_only_one_lab(lab: Lab, command: str) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    with ThreadPoolExecutor() as executor:
        results = [result.result() for result in [executor.submit(lab, command, "trial") for _ in range(2)]]
    first, second = sorted(results, key=lambda result: "is already running" in result.stdout)
    for result in results:
        assert result.returncode == 0, result.stdout + result.stderr
    assert "is already running" not in first.stdout
    assert "is already running" in second.stdout
    assert len([line for line in processes_of(lab.home) if "talos_stacks.simulator.lab.simulation" in line]) == 1
    assert lab("down").returncode == 0
    assert list(lab.home.iterdir()) == []


@needs_namespaces
def test_down_stops_commands_running_in_the_lab(lab: Lab) -> None:
    assert lab("start", "trial").returncode == 0
    command = lab.command("run", "trial", "--", "sleep", "1000")
    sleeper = subprocess.Popen(command, cwd=ROOT, env=os.environ | {"LAB_HOME": str(lab.home)})
    eventually(lambda: any(line.startswith("sleep ") for line in processes_of(lab.home)), what="sleep to start")
    assert lab("down").returncode == 0
    assert sleeper.wait(timeout=60) == 128 + signal.SIGTERM


@needs_namespaces
def test_lab_stopped_during_up_is_reported(lab: Lab) -> None:
    marker = lab.project / "begun"
    (lab.project / "__main__.py").write_text(f"import time\nopen({str(marker)!r}, 'w')\ntime.sleep(1000)\n")
    with ThreadPoolExecutor() as executor:
        up = executor.submit(lab, "rehearse", "trial")
        eventually(marker.exists, what="the program to start")
        assert lab("down", "trial").returncode == 0
        result = up.result()
    assert result.returncode != 0
    assert result.stdout.endswith("\nThe lab was stopped during the rehearsal.\n")
    assert list(lab.home.iterdir()) == []


def test_a_stack_on_loopback_runs_without_a_namespace(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    started = lab("start", "trial", LAB_NETWORK="loopback")
    assert started.returncode == 0, started.stderr
    assert "without an isolated network" in started.stdout
    assert lab("run", "trial", "--", "pulumi", "preview").returncode == 0
    assert lab("down").returncode == 0
    eventually(lambda: not processes_of(lab.home), what="every process to end")


def test_lab_plugins_cause_no_pulumi_warnings(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    (lab.project / "__main__.py").write_text("import pulumiverse_talos as t\nt.machine.Secrets('machine-secrets')\n")
    previewed = lab("run", "trial", "--", "pulumi", "preview")
    assert previewed.returncode == 0, previewed.stdout + previewed.stderr
    assert "machine-secrets" in previewed.stdout
    assert "warning" not in previewed.stdout + previewed.stderr


def test_non_loopback_addresses_require_a_namespace(lab: Lab) -> None:
    result = lab("start", "trial", LAB_NETWORK="loopback")
    assert result.returncode == 1
    assert result.stderr.startswith(
        "error: Pulumi.trial.yaml uses addresses outside 127.0.0.0/8 (192.168.7.11, 192.168.7.21 and 192.168.7.5), "
        "which need an isolated network, but "
    )
    assert not lab.run().folder.exists()


def test_ports_in_use_are_reported_before_anything_starts(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    with socket.create_server(("127.0.77.11", 50000)), socket.create_server(("127.0.77.5", 6443)):
        result = lab("start", "trial", LAB_NETWORK="loopback")
    assert result.returncode == 1
    assert result.stderr == (
        "error: the lab for stack trial cannot listen on 127.0.77.11:50000 and 127.0.77.5:6443: address in use."
        " If a lab of another checkout is running, run `talos-stacks lab down` there;"
        " otherwise stop the process that uses the port\n"
    )
    assert not lab.run().folder.exists()


def test_status_without_labs_names_a_target_that_projects_have(lab: Lab) -> None:
    assert lab("status").stdout == "no lab is running; start one with `talos-stacks rehearse --stack NAME`\n"


@needs_namespaces
def test_start_counts_machines_only_on_bare_metal(lab: Lab) -> None:
    assert "in an isolated network namespace, with 2 machines\n" in lab("start", "trial").stdout
    (lab.project / "Pulumi.other.yaml").write_text((ROOT / "Pulumi.homelab.yaml").read_text())
    assert "is running in an isolated network namespace\n" in lab("start", "other").stdout


@needs_namespaces
def test_stack_without_a_cluster_gets_an_empty_lab_only_in_an_isolated_network(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text("config: {}\n")
    assert "has no cluster, so its lab needs an isolated" in lab("start", "trial", LAB_NETWORK="loopback").stderr
    assert "is running in an isolated network namespace\n" in lab("start", "trial").stdout


def test_unsupported_platform_is_rejected(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(STACK.replace("bare-metal", "vsphere"))
    result = lab("rehearse", "trial")
    assert result.returncode == 1
    assert (
        "the lab cannot simulate the platform vsphere; it supports bare-metal, openstack, proxmox and scaleway"
        in result.stderr
    )


def test_crashed_lab_is_reported_and_replaced_only_by_start(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    assert lab("start", "trial").returncode == 0
    first = lab.run().settings()["pid"]
    os.kill(first, signal.SIGKILL)
    eventually(lambda: not lifecycle.is_simulator(first), what="the simulator to exit")
    reason = f"process {first} has exited"
    error = f"the lab for stack trial crashed and its machines are lost: {reason}; see {lab.run().log}."
    fix = (
        "Start a new lab with `talos-stacks rehearse --stack trial`, or clean up with"
        " `talos-stacks lab down --stack trial`"
    )
    for command in (
        ("shell", "trial"),
        ("run", "trial", "--", "true"),
        ("status", "trial"),
        ("power", "trial", "a", "on"),
    ):
        result = lab(*command)
        assert (result.returncode, result.stdout, result.stderr) == (1, "", f"error: {error} {fix}\n")
    all_labs = lab("status")
    assert all_labs.returncode == 1
    assert all_labs.stdout.startswith(f"the lab for stack trial crashed: {reason}; ")
    again = lab("start", "trial")
    assert again.returncode == 0
    assert f"the lab for stack trial crashed: {reason}; starting a new one" in again.stdout
    assert lab.run().settings()["pid"] != first
    assert lab("run", "trial", "--", "true").returncode == 0


def test_fault_and_power_commands_control_machines(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    (lab.project / "Pulumi.other.yaml").write_text(LOOPBACK)
    assert lab("start", "trial").returncode == 0
    assert lab("fault", "trial", "cp-1", "drop", "every=4").stdout == "cp-1: drop every=4 answer=0\n"
    status = lab("status", "trial").stdout
    assert "cp-1: drop every=4" in status
    assert "no invariant was violated" in status
    assert lab("fault", "trial", "cp-1", "drop", "--clear").stdout == "cp-1: no fault\n"
    assert "drop" not in lab("status").stdout
    assert "off" in lab("power", "trial", "w-1", "off").stdout
    assert "booting" in lab("power", "trial", "w-1", "on").stdout
    for arguments, message in [
        (("fault", "trial", "cp-9", "drop"), "unknown machine cp-9; machines in this lab: cp-1, w-1\n"),
        (("fault", "trial", "cp-1", "drop", "every"), "every: expected KEY=NUMBER, such as every=3\n"),
        (
            ("fault", "trial", "cp-1", "drop", "every=1", "every=2"),
            "every=1 every=2: duplicate argument; pass each one only once\n",
        ),
        (("fault", "trial", "cp-1", "drop", "at=1"), "drop does not take 'at'; it takes every and answer\n"),
        (("fault", "trial", "cp-1", "drop", "every=1.5"), f"every of drop is 1.5; it must be {EVERY.description}\n"),
        (
            ("fault", "trial", "cp-1", "drop", "every=1", "--clear"),
            "--clear takes no arguments; remove every=1\n",
        ),
        (
            ("status", "other"),
            "the lab for stack other is not running; start it with `talos-stacks rehearse --stack other`\n",
        ),
        *(((command, "nope"), UNKNOWN_STACK.format(lab.project)) for command in ("status", "shell", "down")),
    ]:
        result = lab(*arguments)
        assert (result.returncode, result.stderr) == (1, f"error: {message}")


def test_new_node_gets_a_machine_before_pulumi_runs(lab: Lab) -> None:
    path = lab.project / "Pulumi.trial.yaml"
    path.write_text(LOOPBACK)
    assert lab("start", "trial").returncode == 0
    path.write_text(LOOPBACK + "      - {name: w-2, role: worker, address: 127.0.77.22}\n")
    assert lab("run", "trial", "--", "sh", "-c", "seq 4 | xargs -P 4 -I N pulumi version").returncode == 0
    assert lab("run", "trial", "--", "pulumi", "preview").returncode == 0
    names = [machine["name"] for machine in control.list_machines(at=lab.run().socket)]
    assert names == ["cp-1", "w-1", "w-2"]


def test_advice_from_a_lab_runs_in_the_lab_wherever_it_is_pasted(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    error = lab("run", "trial", "--", "talos-stacks", "etcd", "status", "--project", str(lab.project)).stderr
    prefix = f"talos-stacks lab run --stack trial --project {lab.project} -- "
    assert f"`{prefix}talos-stacks up --stack trial`" in error
    pasted = f"{prefix}printenv LAB_STACK"
    path = os.pathsep.join([str(Path(sys.executable).parent), os.defpath])
    environment = os.environ | {"LAB_HOME": str(lab.home), "PATH": path}
    outside = subprocess.run(["sh", "-c", pasted], env=environment, capture_output=True, text=True, check=False)
    assert outside.stdout == lab("run", "trial", "--", "sh", "-c", pasted).stdout == "trial\n"


def test_commands_are_on_path_inside_the_lab(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    assert lab("start", "trial").returncode == 0
    script = lab.project / "commands"
    script.write_text("#!/bin/sh -e\ntalos-stacks --version\ntalos-stacks recover --help\n")
    script.chmod(0o755)
    for arguments in (("run", "trial", "--", str(script)), ("shell", "trial")):
        result = lab(*arguments, PATH=os.defpath, SHELL=str(script))
        assert result.returncode == 0, result.stderr
        assert f"talos-stacks {VERSION}\n" in result.stdout
        assert "\nUsage: talos-stacks recover " in result.stdout


def test_run_returns_the_exit_code_of_the_command(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    assert lab("run", "trial", "--", "sh", "-c", "exit 7").returncode == 7
    assert lab("run", "trial").returncode == 1


@pytest.mark.parametrize("name", ["..", "../project", "a/b/..", ".engine"])
def test_down_rejects_an_invalid_stack_name(lab: Lab, name: str) -> None:
    result = lab("down", name)
    assert result.returncode == 1
    assert f"{name!r} is not a valid stack name" in result.stderr
    assert lab.project.exists()


def test_failing_program_leaves_the_lab_running(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    (lab.project / "__main__.py").write_text(
        "import pulumi, talos_stacks\nraise pulumi.RunError('the stack is wrong')\n"
    )
    failed = lab("rehearse", "trial")
    assert failed.returncode != 0
    assert "error: the stack is wrong" in failed.stdout
    assert "The lab is still running" in failed.stdout
    assert "talos-stacks recover" not in failed.stdout
    assert lifecycle.is_running(lab.run())


def test_killed_update_prints_the_recovery_command(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    program = lab.project / "__main__.py"
    healthy = program.read_text()
    program.write_text(  # Pulumi is the parent of the language host
        "import os, signal\n"
        "status = open(f'/proc/{os.getppid()}/stat').read().rpartition(')')[2].split()\n"
        "os.kill(int(status[1]), signal.SIGKILL)\n"
    )
    recovery = "  talos-stacks lab run --stack trial -- talos-stacks recover --stack trial\n"
    killed = lab("rehearse", "trial")
    assert killed.returncode == 128 + signal.SIGKILL
    assert killed.stdout.endswith(f"before the next one:\n{recovery}To retry: talos-stacks rehearse --stack trial\n")
    program.write_text(healthy)
    again = lab("run", "trial", "--", "pulumi", "up", "--yes", "--skip-preview")
    assert "currently locked" in again.stderr and again.stderr.endswith(recovery)
    recover = (sys.executable, "-m", "talos_stacks.cli", "recover", "--stack", "trial")
    assert lab("run", "trial", "--", "env", "CI=", *recover).returncode == 0
    assert lab("rehearse", "trial").returncode == 0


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
            result = lab(*command, LAB_HOME=str(home))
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
        result = lab(command, "trial", **{variable: value})
        assert (result.returncode, result.stderr) == (1, f"error: {variable} is {value!r}; {message}\n")
    assert not lab.home.exists()


def test_running_lab_reports_ignored_variables(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    assert lab("start", "trial", LAB_SPEED="40").returncode == 0
    reason = "the lab was started with other settings; stop it first with `talos-stacks lab down --stack trial`\n"
    assert f"==> ignoring LAB_SPEED=30: {reason}" in lab("start", "trial", LAB_SPEED="30").stdout
    result = lab("run", "trial", "--", "true", LAB_SPEED="40.0", LAB_PLUGINS="real")
    assert (result.returncode, result.stderr) == (0, f"==> ignoring LAB_PLUGINS=real: {reason}")
    assert lab("run", "trial", "--", "true", LAB_SPEED="40").stderr == ""


def test_all_findings_are_reported_before_anything_starts(lab: Lab) -> None:
    invalid = LOOPBACK.replace("role: worker", "role: servant").replace("interface: eth0", "interfaces: eth0")
    (lab.project / "Pulumi.trial.yaml").write_text(invalid)
    result = lab("rehearse", "trial")
    assert result.returncode == 1
    checked = subprocess.run(
        [sys.executable, "-m", "talos_stacks.cli", "check", "--project", str(lab.project), "--stack", "trial"],
        cwd=ROOT,
        capture_output=True,
        text=True,
    )
    assert result.stdout == checked.stdout
    assert "nodes[1].role" in checked.stdout and "network.interfaces" in checked.stdout
    assert result.stderr == f"{checked.stderr}error: nothing was started\n"
    assert not lab.home.exists()


def test_unset_secret_is_generated_with_a_warning(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    patch = "machine: {sysctls: {kernel.domainname: {{ secret(name='mine') | flow }}}}\n"
    (lab.project / "patches/all/70-own.yaml.j2").write_text(patch)
    program = "import pulumi\npulumi.export('length', pulumi.Config().require_secret('mine').apply(len))\n"
    (lab.project / "__main__.py").write_text(program)
    up = lab("rehearse", "trial")
    assert up.returncode == 0, up.stdout + up.stderr
    assert "warning: Pulumi.trial.yaml: talos-stacks:mine: is missing" in up.stderr
    assert "mine" not in (lab.project / "Pulumi.trial.yaml").read_text()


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
    result = lab("start", "trial", LAB_PLUGINS="real", PATH=path, PULUMI_HOME=str(home))
    assert result.returncode == 1
    assert result.stderr.startswith(
        f"LAB_PLUGINS=real: cannot find pulumi-resource-talos on PATH or in {home}/plugins; install it"
    )


def test_real_plugins_replace_only_the_fake_talos_provider(lab: Lab, tmp_path: Path) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(LOOPBACK)
    installed = tmp_path / "pulumi-home" / "plugins" / "resource-talos-v0.8.1" / "pulumi-resource-talos"
    installed.parent.mkdir(parents=True)
    installed.touch(mode=0o755)
    assert lab("start", "trial", LAB_PLUGINS="real", PULUMI_HOME=str(tmp_path / "pulumi-home")).returncode == 0
    run = lab.run()
    assert not (run.bin / "pulumi-resource-talos").exists()
    assert (run.bin / "pulumi-resource-proxmoxve").exists()
    assert (run.folder / "home" / "plugins" / installed.parent.name / installed.name).exists()
    assert lab("start", "trial").returncode == 0, "a later start can switch back"
    assert (run.bin / "pulumi-resource-talos").exists()
    assert installed.exists()
    assert lab("down").returncode == 0
    assert installed.exists(), "the user's own plugins are not deleted"
