"""What `talos-stacks doctor` reports about a Pulumi that is not on PATH."""

import pytest

from talos_stacks.engine.doctor.machine import check_language_host, check_pulumi
from talos_stacks.engine.tools import PULUMI, cache_folder
from talos_stacks.findings import Severity
from tests.engine.scripts import script


@pytest.fixture(autouse=True)
def empty_machine(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))


@pytest.mark.parametrize(
    ("setting", "severity", "message"),
    [
        ("", Severity.WARNING, "will download pulumi"),
        ("off", Severity.ERROR, "downloads are off"),
        ("no", Severity.ERROR, "neither off nor"),
    ],
)
def test_missing_pulumi_needs_go_only_without_downloads(monkeypatch, setting, severity, message):
    monkeypatch.setenv("TALOS_STACKS_DOWNLOADS", setting)
    (diagnosis,) = check_pulumi(None)
    assert diagnosis.severity == severity and message in str(diagnosis)


def test_language_host_of_a_downloaded_release_is_found():
    for name in ("pulumi", "pulumi-language-python"):
        script(cache_folder() / "released/pulumi/bin" / name, f"echo v{PULUMI.version}")
    assert [diagnosis.severity for diagnosis in check_language_host(None)] == [Severity.PASSED]
