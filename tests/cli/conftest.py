"""A small checkout to run commands in."""

import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from talos_stacks.clients.talos import Credentials
from talos_stacks.machinery import Bundle, client_certificate, generate_secrets, talosconfig
from tests.cli.fleet import Fleet

ROOT = Path(__file__).parents[2]
Run = Callable[..., tuple[int, str, str]]


@pytest.fixture
def checkout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The lab stack and the patches, but for those of other stacks, as the current folder."""
    folder = tmp_path / "checkout"
    folder.mkdir()
    for name in ("Pulumi.yaml", "Pulumi.lab.yaml"):
        shutil.copy(ROOT / name, folder)
    shutil.copytree(ROOT / "patches", folder / "patches", ignore=shutil.ignore_patterns("node", "zone", "*-takeover-*"))
    monkeypatch.chdir(folder)
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.delenv("PULUMI_STACK", raising=False)
    return folder


@pytest.fixture
def bundle() -> Bundle:
    return generate_secrets("v1.6")


@pytest.fixture
def fleet(checkout: Path, bundle: Bundle, monkeypatch: pytest.MonkeyPatch) -> Fleet:
    """Machines that run nothing yet, with a talosconfig in the checkout."""
    client = client_certificate(bundle.os)
    credentials = Credentials(bundle.os.crt.encode(), client.crt.encode(), client.key.encode())
    found = Fleet(checkout, bundle, credentials)
    monkeypatch.setattr("talos_stacks.cli.state.read", found.state)
    monkeypatch.setattr("talos_stacks.cli.running_configs.ask", found.ask)
    (checkout / "talosconfig").write_text(talosconfig("lab", bundle.os.crt, client))
    return found


@pytest.fixture
def run(capsys: pytest.CaptureFixture[str]) -> Run:
    """Run a command; return its exit code, stdout and stderr."""

    def command(*arguments: str) -> tuple[int, str, str]:
        try:
            code = main(arguments)
        except SystemExit as ended:
            code = int(ended.code or 0)
        said = capsys.readouterr()
        assert "Traceback" not in said.err
        return code, said.out, said.err

    return command
