"""The pipeline script when a command fails. tests/e2e/test_pipelines.py covers the rest."""

import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


def run_script(folder: Path, behavior: str, *arguments: str) -> tuple[int, list[str], str]:
    """Run the script with a `talos-stacks` that is this shell code. Return the exit code, its calls and stderr."""
    (folder / "pipelines").mkdir()
    shutil.copy(ROOT / "pipelines/run", folder / "pipelines")
    command = folder / ".venv/bin/talos-stacks"
    command.parent.mkdir(parents=True)
    command.write_text(f'#!/bin/sh\necho "$*" >> {folder}/calls\n{behavior}\n')
    command.chmod(0o755)
    result = subprocess.run([folder / "pipelines/run", *arguments], capture_output=True, text=True, check=False)
    return result.returncode, (folder / "calls").read_text().splitlines(), result.stderr


def test_failed_preview_does_not_close_the_drift_issue(tmp_path: Path) -> None:
    code, calls, _ = run_script(tmp_path, '[ "$1" = comment ]', "drift", "prod")
    assert (code, calls) == (1, ["preview --stack prod --refresh --output markdown"])


def test_failure_of_one_stack_does_not_leave_the_others_unwatched(tmp_path: Path) -> None:
    behavior = 'case "$*" in stacks) echo east west ;; *east*) exit 1 ;; *) echo text ;; esac'
    code, calls, _ = run_script(tmp_path, behavior, "drift", "--all")
    assert (code, [call for call in calls if "comment" in call]) == (1, ["comment drift.md --issue Drift of west"])


def test_failed_plan_of_one_stack_fails_the_job(tmp_path: Path) -> None:
    assert (
        run_script(tmp_path, 'case "$*" in stacks) echo east west ;; *east*) exit 1 ;; esac', "plan", "--all")[0] == 1
    )


@pytest.mark.parametrize(("folder", "expected"), [("s3://bucket", 0), ("/srv/backups", 0), ("backups", 1)])
def test_snapshot_must_outlast_the_job(folder: str, expected: int, tmp_path: Path) -> None:
    behavior = f"""case "$1" in stacks) echo east ;; *) echo '"where": "{folder}/east.db.age"' ;; esac"""
    code, calls, err = run_script(tmp_path, behavior, "snapshot", "--all")
    assert calls == ["stacks --with-backup", "etcd snapshot --stack east --output json"]
    assert (code, "will be lost" in err) == (expected, bool(expected))


def test_named_stack_without_backup_gets_no_snapshot(tmp_path: Path) -> None:
    (tmp_path / "Pulumi.west.yaml").touch()
    assert run_script(tmp_path, "echo east", "snapshot", "west")[:2] == (0, ["stacks --with-backup"])
