import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.checkout import ROOT
from tests.cli.memory_pulumi import ROOT as ROOT_RESOURCE
from tests.cli.memory_pulumi import memory_pulumi
from tests.engine.lock_holders import running


@pytest.fixture
def fake_backend(tmp_path, monkeypatch):
    """Change to a project whose Pulumi is in memory, outside CI."""
    pulumi = memory_pulumi(tmp_path, monkeypatch)
    pulumi.resources = [ROOT_RESOURCE]
    pulumi.files.mkdir(parents=True)
    (tmp_path / "Pulumi.yaml").write_text("name: own\nruntime: python\n")
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("CI", raising=False)
    return pulumi


@pytest.fixture(scope="module")
def update_pid():
    """The PID of a process that looks like a running update."""
    with running("pulumi up") as process:
        yield process.pid


@pytest.fixture
def program(tmp_path: Path, engine: Path) -> Callable[[str], Callable[..., subprocess.CompletedProcess[str]]]:
    """Return a factory for a Pulumi project with the given program, which runs on the fallback language host."""

    def make(text: str) -> Callable[..., subprocess.CompletedProcess[str]]:
        folder = tmp_path / "program"
        for name in ("state", "home", "bin"):
            (folder / name).mkdir(parents=True, exist_ok=True)
        (folder / "Pulumi.yaml").write_text("name: trivial\nruntime: python\n")
        (folder / "__main__.py").write_text(text)
        host = folder / "bin" / "pulumi-language-python"
        host.write_text(
            f'#!/bin/sh\nexec "{sys.executable}" -P "{ROOT}/talos_stacks/engine/tools/language_host.py" "$@"\n'
        )
        host.chmod(0o755)
        environment = os.environ | {
            "PATH": f"{host.parent}:/usr/bin:/bin",
            "PULUMI_HOME": str(folder / "home"),
            "PULUMI_BACKEND_URL": f"file://{folder}/state",
            "PULUMI_CONFIG_PASSPHRASE": "trial",
            "PULUMI_SKIP_UPDATE_CHECK": "true",
        }

        def pulumi(*arguments: str) -> subprocess.CompletedProcess[str]:
            return subprocess.run(
                [engine, *arguments], cwd=folder, env=environment, capture_output=True, text=True, timeout=300
            )

        assert pulumi("stack", "init", "trial").returncode == 0
        return pulumi

    return make
