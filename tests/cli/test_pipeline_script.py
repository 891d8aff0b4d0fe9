"""The script of the pipelines where a command fails: tests/e2e/test_pipelines.py has the rest."""

import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_a_look_that_fails_does_not_close_the_issue_of_a_drift(tmp_path: Path) -> None:
    (tmp_path / "pipelines").mkdir()
    shutil.copy(ROOT / "pipelines/run", tmp_path / "pipelines")
    command = tmp_path / ".venv/bin/talos-stacks"
    command.parent.mkdir(parents=True)
    command.write_text(f'#!/bin/sh\necho "$1" >> {tmp_path}/asked\n[ "$1" = comment ]\n')
    command.chmod(0o755)
    ended = subprocess.run([tmp_path / "pipelines/run", "drift", "prod"], check=False)
    assert ended.returncode == 1 and (tmp_path / "asked").read_text() == "preview\n"
