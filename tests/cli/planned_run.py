"""A repository whose GitHub workflow has saved plans."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.cli.actions import APPLYING, PLANNING, Actions, serve
from tests.cli.hosts import Api
from tests.cli.support import Run
from tests.serving import serve_in_thread

STATE = {"deployment": {"resources": [{"urn": "a", "outputs": {"version": 1}}]}}


def git(*arguments: str) -> str:
    identity = ["-c", "user.name=Kim", "-c", "user.email=kim@example.net"]
    return subprocess.check_output(["git", *identity, *arguments], text=True).strip()


def merge(file: str) -> None:
    Path(file).write_text("# changed\n")
    git("add", file)
    git("commit", "--quiet", "--message", file)


@contextmanager
def planned_run(run: Run, fake_pulumi: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Actions]:
    """A run that has saved plans for the latest commit of main. The current run was started to apply them."""
    git("init", "--quiet", "--initial-branch=main")
    merge("Pulumi.prod.yaml")
    (fake_pulumi / "stack").write_text(json.dumps(STATE))
    (fake_pulumi / "event").write_text("{}")
    origin = {"workflow_id": 1, "event": "push", "head_branch": "main", "head_sha": git("rev-parse", "HEAD")}
    actions = Actions(origin=origin | {"head_repository": {"full_name": "we/clusters"}})
    with serve_in_thread(serve(actions)) as url:
        job = {"GITHUB_REF": "refs/heads/main", "GITHUB_RUN_ID": PLANNING, "GITHUB_RUN_ATTEMPT": "1"}
        for name, value in (Api(url).github(str(fake_pulumi / "event")) | job).items():
            monkeypatch.setenv(name, value)
        actions.plan = run("approval", "--stack", "prod")[1].strip()
        monkeypatch.setenv("GITHUB_RUN_ID", APPLYING)
        yield actions
