"""The pipeline script when a command fails. tests/e2e/test_pipelines.py covers the rest."""

import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_failed_preview_does_not_close_the_drift_issue(tmp_path: Path) -> None:
    (tmp_path / "pipelines").mkdir()
    shutil.copy(ROOT / "pipelines/run", tmp_path / "pipelines")
    command = tmp_path / ".venv/bin/talos-stacks"
    command.parent.mkdir(parents=True)
    command.write_text(f'#!/bin/sh\necho "$1" >> {tmp_path}/calls\n[ "$1" = comment ]\n')
    command.chmod(0o755)
    result = subprocess.run([tmp_path / "pipelines/run", "drift", "prod"], check=False)
    assert result.returncode == 1 and (tmp_path / "calls").read_text() == "preview\n"
