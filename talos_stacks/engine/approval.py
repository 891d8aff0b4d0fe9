"""The ID with which a user approves the plans of a workflow run, and the check that those plans still hold."""

import hashlib
import io
import json
import re
import subprocess
import zipfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Self, override

from talos_stacks.clients.git_host import GitHostClient, require_variable
from talos_stacks.core.errors import CliError
from talos_stacks.engine import backend
from talos_stacks.engine.saved_plans import digest_state
from talos_stacks.project import StackRef
from talos_stacks.state import StateIndex

_DIGEST_LENGTH = 12
_FORMAT = re.compile(rf"([1-9][0-9]*)-([1-9][0-9]*)-([0-9a-f]{{{_DIGEST_LENGTH}}})")


@dataclass(frozen=True)
class PlanId:
    """One set of plans. A repeated job makes other plans, and so has another ID."""

    run: str
    attempt: str
    states: str
    """The digest of the states that the plans start from."""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read an ID that a user has pasted. Raises CliError."""
        match = _FORMAT.fullmatch(text.strip())
        if match is None:
            raise CliError(
                f"{text!r} is not a plan ID such as 8123456789-1-5f2c9e01ab34; copy it from the summary of the run"
                " that made the plans"
            )
        return cls(*match.groups())

    @override
    def __str__(self) -> str:
        return f"{self.run}-{self.attempt}-{self.states}"


def digest_states(stacks: Sequence[StackRef]) -> str:
    """Return one digest of the stacks' states. Raises CliError."""
    states = {stack.name: digest_state(StateIndex(backend.resources(stack))) for stack in stacks}
    return hashlib.sha256(json.dumps(states, sort_keys=True).encode()).hexdigest()[:_DIGEST_LENGTH]


_PLANNING_EVENTS = ("push", "workflow_dispatch")
"""Any other event, such as a pull request, can run a changed copy of the workflow."""
_PLAN_FILE = re.compile(r"plan-[\w.-]+\.json")
_PLAN_AGAIN = "nothing was applied; for new plans, run this workflow with an empty `plan`"


class WorkflowRun:
    """The run of GitHub Actions that this command is part of. Its methods raise CliError."""

    def __init__(self, host: GitHostClient, environment: Mapping[str, str], folder: Path) -> None:
        """``folder`` is the checkout of the latest commit of the branch that is deployed."""
        self._host = host
        self._environment = environment
        self._folder = folder
        self._repository = require_variable(environment, "GITHUB_REPOSITORY")
        self._actions = f"/repos/{self._repository}/actions"
        self.id = require_variable(environment, "GITHUB_RUN_ID")
        self.attempt = require_variable(environment, "GITHUB_RUN_ATTEMPT")

    def stopped_schedules(self) -> list[str]:
        """Return the workflows that GitHub has disabled, because the repository had no activity."""
        workflows = self._host.get(f"{self._actions}/workflows", per_page="100").json()["workflows"]
        return [workflow["path"] for workflow in workflows if workflow["state"] == "disabled_inactivity"]

    def fetch_approved(self, plan: PlanId, stacks: Sequence[StackRef]) -> None:
        """Write the plans into the project, unless anything speaks against applying them."""
        problems = [*self._approval_problems(plan), *self._origin_problems(plan)]
        if plan.states != digest_states(stacks):
            problems.append("a state has changed since these plans were made, for example because they were applied")
        if problems:
            raise CliError("\n".join([f"the plans {plan} cannot be applied:", *problems, _PLAN_AGAIN]))
        self._download(plan)

    def _approval_problems(self, plan: PlanId) -> Iterator[str]:
        if plan.run != self.id or self._environment.get("TALOS_STACKS_UNATTENDED") == "yes":
            return
        reviews = self._host.get(f"{self._actions}/runs/{self.id}/approvals").json()
        for review in reviews:
            # The review of the job that makes the plans precedes them.
            if review["state"] == "approved" and any(item["name"] != "preview" for item in review["environments"]):
                return
        yield (
            f"no required reviewer has approved this run; run this workflow with {plan} as `plan`. If the job's"
            " environment has no required reviewers, remove the variable TALOS_STACKS_REVIEWERS"
        )

    def _origin_problems(self, plan: PlanId) -> Iterator[str]:
        this_run = self._host.get(f"{self._actions}/runs/{self.id}").json()
        origin = self._host.get(f"{self._actions}/runs/{plan.run}").json()
        branch = self._git("branch", "--show-current").stdout.strip()
        if self._environment.get("GITHUB_REF") != f"refs/heads/{branch}":
            yield f"this run was started from {self._environment.get('GITHUB_REF')}; start it from the branch {branch}"
        is_own_code = (origin["head_repository"] or {}).get("full_name") == self._repository
        if not is_own_code or origin["event"] not in _PLANNING_EVENTS:
            yield f"run {plan.run} belongs to a fork, a pull request or another event than a push or a manual start"
        elif origin["workflow_id"] != this_run["workflow_id"]:
            yield f"run {plan.run} belongs to another workflow"
        elif origin["head_branch"] != branch:
            yield f"run {plan.run} belongs to another branch than {branch}"
        elif self._git("diff", "--quiet", origin["head_sha"], "HEAD", "--", ".", ":(exclude)*.md").returncode:
            yield f"{branch} has changed since commit {origin['head_sha'][:12]}, for which they were made"

    def _download(self, plan: PlanId) -> None:
        listing = self._host.get(f"{self._actions}/runs/{plan.run}/artifacts", name=f"plans-{plan}").json()
        artifacts = [artifact for artifact in listing["artifacts"] if not artifact["expired"]]
        if not artifacts:
            raise CliError(f"the plans {plan} have expired, or their run did not save them\n{_PLAN_AGAIN}")
        content = self._host.get(f"{self._actions}/artifacts/{artifacts[0]['id']}/zip").content
        with zipfile.ZipFile(io.BytesIO(content)) as archive:
            for name in filter(_PLAN_FILE.fullmatch, archive.namelist()):
                (self._folder / name).write_bytes(archive.read(name))

    def _git(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        command = ["git", *arguments]
        return subprocess.run(command, cwd=self._folder, capture_output=True, encoding="utf-8", check=False)
