"""Run a pipeline job for merge request 3 of a fake Git host, inside a lab: ``pipeline.py FILE HOST ARGUMENT...``.

For ``github``, the arguments are a command of ``pipelines/run``. For ``gitlab``, they are GitLab's predefined variables
as NAME=VALUE and then a job name. FILE receives the comments and issues that the job wrote, as JSON.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

import yaml

from tests.cli.hosts import TOKEN, Api, serving
from tests.pipelines import gitlab
from tests.pipelines.npm import gitlab_ci_local


def main() -> int:
    """Return the exit code of the command or job."""
    file, host, *arguments = sys.argv[1:]
    folder = Path(file).parent
    with serving() as api:
        result = {"github": run_github_command, "gitlab": run_gitlab_job}[host](api, folder, *arguments)
        Path(file).write_text(json.dumps(api.texts))
    return result.returncode


def run_github_command(api: Api, folder: Path, *arguments: str) -> subprocess.CompletedProcess[bytes]:
    event = folder / "event.json"
    event.write_text(json.dumps({"pull_request": {"number": 3}}))
    return subprocess.run(["pipelines/run", *arguments], env=os.environ | api.github(str(event)), check=False)


def run_gitlab_job(api: Api, folder: Path, *arguments: str) -> subprocess.CompletedProcess[bytes]:
    """Run a job. Only jobs in the environments preview/* get the token."""
    token = {"type": "variable", "values": {"preview/*": TOKEN}}
    (folder / ".gitlab-ci-local").mkdir(exist_ok=True)
    (folder / ".gitlab-ci-local/variables.yml").write_text(yaml.safe_dump({"global": {"GITLAB_TOKEN": token}}))
    *assignments, job = arguments
    variables = {**api.gitlab(), **gitlab.REQUEST, **dict(assignment.split("=", 1) for assignment in assignments)}
    del variables["GITLAB_TOKEN"]
    path = os.pathsep.join([str(gitlab_ci_local()), os.environ["PATH"]])
    command = gitlab.command("--force-shell-executor", f"--home={folder}", job, **variables, **gitlab.LOCAL_ORIGIN)
    return subprocess.run(command, env=os.environ | {"PATH": path}, check=False)


if __name__ == "__main__":
    sys.exit(main())
