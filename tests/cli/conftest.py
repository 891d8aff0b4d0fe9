"""Fixtures that run commands in a small project."""

import shutil
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from talos_stacks.clients.talos import Credentials
from talos_stacks.machinery import Bundle, client_certificate, generate_secrets, talosconfig
from tests.cli.fake_nodes import FakeNodes
from tests.cli.support import ROOT, Run
from tests.examples import lab_stack_file
from tests.reports import fake_report


@pytest.fixture
def checkout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Change to a project with the lab stack and the patches, except those specific to other stacks."""
    folder = tmp_path / "checkout"
    folder.mkdir()
    shutil.copy(ROOT / "Pulumi.yaml", folder)
    (folder / "Pulumi.lab.yaml").write_text(lab_stack_file())
    shutil.copytree(ROOT / "patches", folder / "patches", ignore=shutil.ignore_patterns("node", "zone", "*-takeover-*"))
    monkeypatch.chdir(folder)
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.delenv("PULUMI_STACK", raising=False)
    return folder


@pytest.fixture
def named_stack(checkout: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Name the checkout's stack in the environment, as --yes requires."""
    monkeypatch.setenv("PULUMI_STACK", "lab")


@pytest.fixture
def bundle() -> Bundle:
    return generate_secrets("v1.6")


@pytest.fixture
def fake_nodes(checkout: Path, bundle: Bundle, monkeypatch: pytest.MonkeyPatch) -> FakeNodes:
    """Fake nodes without machine configs, and their talosconfig in the project."""
    client = client_certificate(bundle.os)
    credentials = Credentials(bundle.os.crt.encode(), client.crt.encode(), client.key.encode())
    nodes = FakeNodes(checkout, bundle, credentials)
    monkeypatch.setattr("talos_stacks.engine.stack_state.read", nodes.state)
    monkeypatch.setattr("talos_stacks.engine.cluster.running_configs.fetch_configs", nodes.ask)
    (checkout / "talosconfig").write_text(talosconfig("lab", bundle.os.crt, client))
    return nodes


@pytest.fixture
def run(capsys: pytest.CaptureFixture[str]) -> Run:
    """Run a command; return its exit code, stdout and stderr."""

    def command(*arguments: str) -> tuple[int, str, str]:
        code = main(arguments)
        captured = capsys.readouterr()
        assert "Traceback" not in captured.err
        return code, captured.out, captured.err

    return command


@pytest.fixture
def fake_pulumi(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the fake pulumi's folder. It prints the file named like its subcommand, and records its arguments."""
    folder = tmp_path / "engine"
    folder.mkdir()
    script = folder / "pulumi"
    script.write_text(
        f"""#!/bin/sh
cd {folder}
[ "$1" = version ] && echo v3.274.1 && exit
echo "$@" >> arguments
[ -e fails ] && cat fails >&2 && exit 1
[ "$3" = --save-plan ] && echo '{{"resourcePlans": {{}}}}' > "$4"
{fake_report(folder)}
cat "$1"
"""
    )
    script.chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:/usr/bin:/bin")
    return folder
