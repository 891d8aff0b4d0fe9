"""``pipeline.py FILE HOST ARGUMENT...``: run for the merge request 3 of a host what pipelines run; run inside a lab.

On github that is a command of the script, on gitlab a job, after what GitLab says of the request as NAME=VALUE. What is
written there is in FILE afterwards, as JSON.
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

APT = """#!/bin/sh
# What the image of a job lacks is there already.
case "$*" in
"update --quiet" | "install --quiet --yes make python3-venv") ;;
*) echo "apt-get $*: not here" >&2 && exit 100 ;;
esac
"""


def main() -> int:
    """Return the exit code of the script, or of the job."""
    file, host, *arguments = sys.argv[1:]
    folder = Path(file).parent
    with serving() as api:
        ended = {"github": on_github, "gitlab": on_gitlab}[host](api, folder, *arguments)
        Path(file).write_text(json.dumps(api.texts))
    return ended.returncode


def on_github(api: Api, folder: Path, *arguments: str) -> "subprocess.CompletedProcess[bytes]":
    """Run a command of the script."""
    event = folder / "event.json"
    event.write_text(json.dumps({"pull_request": {"number": 3}}))
    return subprocess.run(["pipelines/run", *arguments], env=os.environ | api.github(str(event)), check=False)


def on_gitlab(api: Api, folder: Path, *arguments: str) -> "subprocess.CompletedProcess[bytes]":
    """Run a job. Only those of the environments preview/* get the token."""
    token = {"type": "variable", "values": {"preview/*": TOKEN}}
    (folder / ".gitlab-ci-local").mkdir(exist_ok=True)
    (folder / ".gitlab-ci-local/variables.yml").write_text(yaml.safe_dump({"global": {"GITLAB_TOKEN": token}}))
    (folder / "bin").mkdir(exist_ok=True)
    (folder / "bin/apt-get").write_text(APT)
    (folder / "bin/apt-get").chmod(0o755)
    *said, job = arguments
    variables = {**api.gitlab(), **gitlab.REQUEST, **dict(each.split("=", 1) for each in said)}
    del variables["GITLAB_TOKEN"]
    path = os.pathsep.join([str(folder / "bin"), str(gitlab_ci_local()), os.environ["PATH"]])
    command = gitlab.command("--force-shell-executor", f"--home={folder}", job, **variables)
    return subprocess.run(command, env=os.environ | {"PATH": path}, check=False)


if __name__ == "__main__":
    sys.exit(main())
