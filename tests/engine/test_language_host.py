"""The fallback language host, run by the real Pulumi CLI."""

import json
import os
import shlex
import signal
import socket
import subprocess
import sys
import venv
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from talos_stacks.engine import preview
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.state.report import ProgramReport
from tests.checkout import ROOT
from tests.engine.environments import without_the_checkout
from tests.engine.scripts import script
from tests.waiting import eventually

pytestmark = pytest.mark.slow

Pulumi = Callable[..., "subprocess.CompletedProcess[str]"]
Program = Callable[[str], Pulumi]

COMPONENTS = """\
import pulumi
import helper

helper.runs += 1
pulumi.export("runs", helper.runs)
pulumi.export("root", pulumi.runtime.get_root_directory())
pulumi.export("token", pulumi.Output.secret("s3cret-token"))
stash = pulumi.Stash(
    "stash",
    input=pulumi.Config().get("value") or "one",
    opts=pulumi.ResourceOptions(
        hooks=pulumi.ResourceHookBinding(
            after_create=[pulumi.ResourceHook("after", lambda args: pulumi.log.info(f"hook saw {args.name}"))]
        )
    ),
)
pulumi.runtime.register_resource_transform(lambda args: pulumi.log.info(f"transform saw {args.name}"))
pulumi.Stash("second", input="two")
"""


def ok(result: subprocess.CompletedProcess[str]) -> str:
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def test_preview_up_refresh_and_destroy_work(program: Program, tmp_path: Path) -> None:
    pulumi = program(COMPONENTS)
    home = tmp_path / "program"
    (home / "helper.py").write_text("runs = 0\n")
    assert "3 to create" in ok(pulumi("preview"))
    created = ok(pulumi("up", "--yes"))
    assert "hook saw stash" in created
    assert "transform saw second" in created
    assert ok(pulumi("stack", "output", "runs")).strip() == "1", "modules must not survive from the previous run"
    assert ok(pulumi("stack", "output", "root")).strip() == str(home)
    assert "s3cret-token" not in ok(pulumi("stack", "output"))
    assert "3 unchanged" in ok(pulumi("up", "--yes"))
    assert "3 unchanged" in ok(pulumi("refresh", "--yes"))
    ok(pulumi("config", "set", "value", "changed"))
    assert "1 updated" in ok(pulumi("up", "--yes", "--skip-preview"))
    assert "3 deleted" in ok(pulumi("destroy", "--yes"))


def test_error_is_lost_as_with_pulumis_host_unless_the_program_completes_the_sdk(program):
    """When this fails, the pinned SDK has the name. Then delete this test and ``complete_pulumi_sdk``."""
    result = program("import pulumi\nraise pulumi.RunError('already taken')\n")("preview")
    assert "has no attribute '_ErrorAlreadyReported'" in result.stdout
    assert "program exited with non-zero exit code: 1" in result.stdout


def test_command_shows_only_the_programs_error_if_that_precedes_our_import(program, engine, tmp_path, monkeypatch):
    result = program("def (\n")("preview", "--json")
    monkeypatch.setattr(preview, "run_program", lambda *_: (result, ProgramReport()))
    (error,) = preview.run_preview(PulumiStack(engine, "trial", tmp_path), [], {}).errors
    assert error.endswith("    def (\n        ^\nSyntaxError: invalid syntax")


def test_run_error_is_reported_without_traceback(program: Program) -> None:
    result = program("import pulumi, talos_stacks\nraise pulumi.RunError('nodes[2].address: already taken')\n")(
        "preview"
    )
    assert result.returncode != 0
    assert "error: nodes[2].address: already taken" in result.stdout
    assert "exit code" not in result.stdout
    assert "Traceback" not in result.stdout + result.stderr
    assert result.stdout.count("already taken") <= 2, "once in the progress, once in the diagnostics"


def test_other_exceptions_show_only_the_programs_frames(program: Program) -> None:
    result = program("import talos_stacks\ndef broken():\n    return 1 / 0\nbroken()\n")("preview")
    assert result.returncode != 0
    assert "Program failed with an unhandled exception" in result.stdout
    assert "in broken" in result.stdout
    assert "python-exec" not in result.stdout


def test_an_error_inside_an_output_fails_the_run(program: Program) -> None:
    text = "import pulumi, talos_stacks\ndef f(_): raise pulumi.RunError('too late')\n"
    text += "pulumi.Output.from_input(1).apply(f)\n"
    result = program(text)("preview")
    assert result.returncode != 0
    assert "error: too late" in result.stdout


def test_sys_exit_in_program_fails_instead_of_hanging(program: Program) -> None:
    result = program("import sys, talos_stacks\nsys.exit(3)\n")("preview")
    assert result.returncode != 0
    assert "program exited with non-zero exit code: 3" in result.stdout


def use_virtualenv(tmp_path):
    (tmp_path / "program/Pulumi.yaml").write_text(
        "name: trivial\nruntime: {name: python, options: {virtualenv: env}}\n"
    )
    return tmp_path / "program/env"


def test_program_runs_in_the_virtualenv_with_its_config_in_the_environment(program, tmp_path):
    pulumi = program(
        "import importlib.util, os, sys, pulumi\n"
        "async def main():\n"
        "    found = [name for name in ('helper', 'kubeapi') if importlib.util.find_spec(name)]\n"
        "    pulumi.log.info(f\"{sys.prefix} {os.environ['VIRTUAL_ENV']} {found} {os.environ['PULUMI_CONFIG']}\")\n"
        "pulumi.run(main)\n"
    )
    environment = without_the_checkout(use_virtualenv(tmp_path))
    (tmp_path / "program/helper.py").touch()
    assert f'{environment} {environment} [] {{"trivial:a":"b"}}' in ok(pulumi("preview", "--config", "a=b"))


def test_virtualenv_without_pip_or_python_is_rejected(program, tmp_path):
    pulumi = program("import pulumi\n")
    venv.create(environment := use_virtualenv(tmp_path), symlinks=True)
    result = pulumi("preview")
    assert result.returncode != 0 and "-m pip list --format json`: exit status 1" in result.stdout + result.stderr
    (environment / "bin/python").unlink()
    result = pulumi("preview")
    assert result.returncode != 0 and "is not a virtual environment" in result.stdout + result.stderr


def use_recording_python(tmp_path, monkeypatch):
    """Give `pulumi install` a Python that creates real environments, and a pip that only records its calls."""
    log = tmp_path / "pip.log"
    (tmp_path / "modules").mkdir()
    (tmp_path / "modules/pip.py").write_text(f"import sys\nprint(*sys.argv[1:], file=open({str(log)!r}, 'a'))\n")
    python = script(tmp_path / "python", f'exec {sys.executable} "$@" --without-pip')
    monkeypatch.setenv("PULUMI_PYTHON_CMD", str(python))
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "modules"))
    return log


def test_install_creates_the_virtualenv_and_installs_the_requirements(program, tmp_path, monkeypatch):
    log = use_recording_python(tmp_path, monkeypatch)
    pulumi = program("")
    environment = use_virtualenv(tmp_path)
    (tmp_path / "program/requirements.txt").touch()
    ok(pulumi("install", "--no-plugins"))
    assert (environment / "pyvenv.cfg").exists()
    assert log.read_text().splitlines() == ["install --upgrade pip setuptools wheel", "install -r requirements.txt"]


def test_install_fails_if_the_virtualenv_is_a_link(program, tmp_path, monkeypatch):
    log = use_recording_python(tmp_path, monkeypatch)
    pulumi = program("")
    venv.create(tmp_path / "elsewhere", symlinks=True)
    use_virtualenv(tmp_path).symlink_to(tmp_path / "elsewhere")
    result = pulumi("install", "--no-plugins")
    assert result.returncode != 0 and "Unable to create directory" in result.stderr
    assert not log.exists()


def test_install_asks_for_the_plugins_of_the_packages(program, tmp_path):
    pulumi = program("")
    (packages,) = without_the_checkout(use_virtualenv(tmp_path)).glob("lib/python*/site-packages")
    for file in packages.glob("*/pulumi-plugin.json"):
        file.parent.unlink()
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        server = f"http://127.0.0.1:{closed.getsockname()[1]}"
        (packages / "pulumi_mine").mkdir()
        declared = {"resource": True, "name": "mine", "version": "1.2.3", "server": server}
        (packages / "pulumi_mine/pulumi-plugin.json").write_text(json.dumps(declared))
        ok(pulumi("preview"))
        result = pulumi("install", "--no-dependencies")
    assert result.returncode != 0 and f"{server}/pulumi-resource-mine-v1.2.3-" in result.stderr


@pytest.mark.skipif(sys.platform != "linux", reason="the limit is Linux's")
def test_config_above_the_limit_of_a_variable_is_rejected(program, tmp_path):
    pulumi = program("import pulumi\n")
    with (tmp_path / "program/Pulumi.trial.yaml").open("a") as stack_file:
        stack_file.write(f"config:\n  trivial:large: {'x' * 32 * os.sysconf('SC_PAGE_SIZE')}\n")
    result = pulumi("preview")
    assert result.returncode != 0 and "move large values into patches/" in result.stdout


def test_required_pulumi_version_is_enforced(program: Program, tmp_path: Path) -> None:
    pulumi = program("import pulumi\n")
    with (tmp_path / "program/Pulumi.yaml").open("a") as project:
        project.write("requiredPulumiVersion: '>=99.0.0'\n")
    for command in (["preview"], ["up", "--yes"], ["refresh", "--yes"], ["destroy", "--yes"]):
        result = pulumi(*command)
        assert result.returncode != 0
        assert 'does not satisfy the version range ">=99.0.0"' in result.stdout + result.stderr


@pytest.fixture
def address() -> Iterator[str]:
    """A listening address that stands in for Pulumi's."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"127.0.0.1:{server.getsockname()[1]}"


def host_command(address: str) -> list[str]:
    return [sys.executable, "-P", str(ROOT / "talos_stacks/engine/tools/language_host.py"), address]


def test_host_exits_silently_on_interrupt(address: str) -> None:
    process = subprocess.Popen(host_command(address), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    assert process.stdout
    assert process.stdout.readline().strip().isdigit()
    process.send_signal(signal.SIGINT)
    out, err = process.communicate(timeout=60)
    assert (process.returncode, out, err) == (0, "", "")


def test_host_exits_when_its_parent_dies(address: str) -> None:
    command = f"{shlex.join(host_command(address))} & echo $!; wait"
    parent = subprocess.Popen(["sh", "-c", command], stdout=subprocess.PIPE, text=True)
    assert parent.stdout
    pid = int(parent.stdout.readline())
    assert parent.stdout.readline().strip().isdigit()
    assert is_alive(pid)
    parent.kill()
    parent.wait()
    eventually(lambda: not is_alive(pid), what="the host to end")


def test_host_exits_if_pulumi_is_already_gone() -> None:
    assert subprocess.run(host_command("127.0.0.1:1"), capture_output=True, timeout=60).returncode == 0


def is_alive(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except FileNotFoundError:
        return False
