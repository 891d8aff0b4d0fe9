"""The summary that is printed after a successful rehearsal."""

from pathlib import Path
from typing import Any

import pytest

from talos_stacks.simulator import control, report
from talos_stacks.simulator.run import Run

MACHINE: dict[str, Any] = {"name": "cp-1", "address": "127.0.0.1", "stage": "running", "role": "controlplane"}


@pytest.fixture
def summary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.setattr(
        control, "list_machines", lambda **_: [MACHINE | {"talos": "v1.13.9", "etcd": None, "vips": []}]
    )
    monkeypatch.setenv("PATH", str(tmp_path))

    def with_programs(*names: str) -> str:
        for name in names:
            (tmp_path / name).touch(mode=0o755)
        return report.summary(Run("lab", tmp_path / "runs"), 12.3)

    return with_programs


def test_summary_lists_installed_clients(summary: Any) -> None:
    text = summary("talosctl", "kubectl")
    assert "a shell with pulumi, talos-stacks, talosctl and kubectl\n" in text
    assert "Not on PATH" not in text


def test_summary_suggests_an_alternative_to_a_missing_client(summary: Any) -> None:
    text = summary("kubectl")
    assert "a shell with pulumi, talos-stacks and kubectl\n" in text
    assert "Not on PATH: talosctl, for use with the credentials above. In the lab's shell, try instead:\n" in text
    assert "\n  talos-stacks diff --stack lab" in text


def test_summary_without_clients_lists_only_the_lab_commands(summary: Any) -> None:
    text = summary()
    assert "a shell with pulumi and talos-stacks\n" in text
    assert "Not on PATH: talosctl and kubectl, for use" in text
