"""A clone of a GitLab project, for running its pipeline with gitlab-ci-local."""

import subprocess
from pathlib import Path

PROJECT = "12"
"""The project ID."""
REQUEST = {
    "CI_PIPELINE_SOURCE": "merge_request_event",
    "CI_PROJECT_ID": PROJECT,
    "CI_MERGE_REQUEST_SOURCE_PROJECT_ID": PROJECT,
    "CI_MERGE_REQUEST_TARGET_BRANCH_NAME": "main",
}
"""GitLab's variables for a merge request from a branch of the same project."""
_ORIGIN = "https://gitlab.example.net/we/clusters.git"
LOCAL_ORIGIN = {"GIT_CONFIG_COUNT": "1", "GIT_CONFIG_KEY_0": "url../.insteadOf", "GIT_CONFIG_VALUE_0": _ORIGIN}
"""The variables with which a job fetches from the clone itself."""
_PIPELINE = "include: { local: pipelines/gitlab.yml }\n"


def clone(folder: Path) -> str:
    """Turn a folder into a clone with the pipeline on its main branch, and return the commit."""
    (folder / ".gitlab-ci.yml").write_text(_PIPELINE)
    git(folder, "init", "--quiet", "--initial-branch=main")
    git(folder, "remote", "add", "origin", _ORIGIN)
    head = commit(folder)
    git(folder, "update-ref", "refs/remotes/origin/main", head)
    git(folder, "symbolic-ref", "refs/remotes/origin/HEAD", "refs/remotes/origin/main")
    return head


def commit(folder: Path) -> str:
    """Commit all files, and return the commit."""
    git(folder, "add", "--all")
    git(folder, "-c", "user.name=we", "-c", "user.email=we@example.net", "commit", "--quiet", "--message=one more")
    return git(folder, "rev-parse", "HEAD").strip()


def git(folder: Path, *arguments: str) -> str:
    """Run git in a clone and return its output."""
    return subprocess.run(["git", *arguments], cwd=folder, capture_output=True, text=True, check=True).stdout


def command(*arguments: str, **variables: str) -> list[str]:
    """Return the gitlab-ci-local command line for a pipeline with these variables."""
    options = [f"--variable={name}={value}" for name, value in variables.items()]
    return ["gitlab-ci-local", f"--ignore-predefined-vars={','.join(variables)}", *options, *arguments]
