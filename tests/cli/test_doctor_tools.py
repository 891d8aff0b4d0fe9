"""What `talos-stacks doctor` reports about a Pulumi that is not on PATH."""

import pytest

from talos_stacks.cli.commands.doctor.machine import check_language_host, check_pulumi
from talos_stacks.engine.tools import PULUMI, cache_folder
from tests.engine.scripts import script


@pytest.fixture(autouse=True)
def empty_machine(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))


@pytest.mark.parametrize(
    ("setting", "state", "message"),
    [("", "notice", "will download pulumi"), ("off", "bad", "downloads are off"), ("no", "bad", "neither off nor")],
)
def test_missing_pulumi_needs_go_only_without_downloads(monkeypatch, setting, state, message):
    monkeypatch.setenv("TALOS_STACKS_DOWNLOADS", setting)
    (diagnosis,) = check_pulumi(None)
    assert diagnosis.state == state and message in str(diagnosis)


def test_language_host_of_a_downloaded_release_is_found():
    for name in ("pulumi", "pulumi-language-python"):
        script(cache_folder() / "released/pulumi/bin" / name, f"echo v{PULUMI.version}")
    assert [diagnosis.state for diagnosis in check_language_host(None)] == ["good"]
