"""Verify that the fuzz harness detects a missing check."""

import shutil
from pathlib import Path

import pytest

from talos_stacks.machineconfig import final_config as configuration
from tests.machineconfig.queries import one_line
from tests.machineconfig.stacks import PATCHES, raw, write
from tests.search.inputs.attempt import LateRejectionError, attempt

pytestmark = pytest.mark.slow

SECRET = "machine: {sysctls: {a: {{ secret('pw') | flow }}}}\n"


def attempt_without_validation(folder: Path, monkeypatch: pytest.MonkeyPatch, **files: str) -> bool:
    """Run the harness with Talos validation disabled in the preview."""
    monkeypatch.setattr(configuration, "validate", lambda *_, **__: ())
    root = folder / "patches"
    shutil.copytree(PATCHES, root)
    return attempt(raw(), write(root, {f"all/9{index}-x.yaml.j2": text for index, text in enumerate(files.values())}))


def test_late_rejection_is_detected_despite_unrelated_secret(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    wrong = one_line("KubeNodeConfig", "labels: {'a b': ''}")
    with pytest.raises(LateRejectionError, match="labels"):
        attempt_without_validation(tmp_path, monkeypatch, secret=SECRET, wrong=wrong)


def test_invalid_secret_value_is_not_a_harness_failure(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    wrong = "apiVersion: v1alpha1\nkind: BlackholeRouteConfig\nname: {{ secret('pw') | flow }}\n"
    assert attempt_without_validation(tmp_path, monkeypatch, secret=SECRET, wrong=wrong)
