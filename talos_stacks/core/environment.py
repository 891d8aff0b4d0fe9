"""What a process learns from its environment: the user's cache folder, a CI job, and the Pulumi organization."""

import os
import re
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Self

RECONFIGURE = "TALOS_STACKS_RECONFIGURE"
"""The environment variable that names, separated by commas, the nodes that may get a config without verification."""


@dataclass
class Scoped[T]:
    """A value of the whole process, for all of its threads, that a block can override."""

    value: T

    @contextmanager
    def using(self, value: T) -> Iterator[None]:
        """Use another value during the block."""
        before = self.value
        self.value = value
        try:
            yield
        finally:
            self.value = before


def user_cache() -> Path:
    """Return the folder for files that talos-stacks can download again. It need not exist."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "talos-stacks"


def is_pipeline() -> bool:
    """Return whether the variable ``CI`` is on. GitHub Actions and GitLab set it in every job."""
    return os.environ.get("CI", "").lower() not in ("", "0", "false")


JOB_VARIABLES = (
    "KUBERNETES_SERVICE_HOST",  # any pod, as with Tekton, Argo Workflows, a CronJob or the Pulumi Kubernetes Operator
    "GITHUB_ACTIONS",
    "GITLAB_CI",
    "TF_BUILD",  # Azure Pipelines
    "JENKINS_URL",
    "TEAMCITY_VERSION",
    "CODEBUILD_BUILD_ARN",  # AWS CodeBuild
    "BUILDER_OUTPUT",  # Google Cloud Build
    "BUILDKITE",
    "CIRCLECI",
    "BITBUCKET_COMMIT",
    "CF_BUILD_URL",  # Codefresh
    "GO_PIPELINE_LABEL",  # GoCD
    "bamboo_planKey",
    "TF_VAR_spacelift_run_trigger",
    "PULUMI_CI_SYSTEM",  # Users set it for a system that Pulumi does not detect.
)
"""The variables that reveal a job, even if ``CI`` is not set. Pulumi uses most of them too (ciutil/detect.go)."""


def job_variable() -> str:
    """Return the variable which shows that this process runs in a CI job or a pod, or "" if it does not."""
    if is_pipeline():
        return "CI"
    return next((name for name in JOB_VARIABLES if os.environ.get(name)), "")


_QUALIFIED_NAME = re.compile(r"(?P<organization>\w[\w-]*)/(?:(?P<project>\w[\w.-]*)/)?(?P<stack>\w[\w.-]*)")
_SUGGESTED_STACK = re.compile(r"(--stack |pulumi stack (?:init|rm) )(?!NAME\b)(?=\w[\w.-]*(?![\w./-]))")
_SUGGESTED_COMMAND = re.compile(r"talos-stacks [^`\n]*")


@dataclass(frozen=True)
class StackName:
    """The parts of ``[ORGANIZATION/[PROJECT/]]STACK``."""

    stack: str
    organization: str = ""
    project: str = ""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Split a qualified name. Any other text is the short name, which may be invalid."""
        match = _QUALIFIED_NAME.fullmatch(text)
        return cls(**match.groupdict("")) if match else cls(text)


_organization = Scoped("")


def use_organization(organization: str) -> AbstractContextManager[None]:
    """Look for all stacks in an organization during the block. With "", Pulumi uses its default organization.

    Commands know a stack by its short name, as the program and the stack file do. The organization is added at the
    edges: in the arguments of Pulumi, and in the commands that messages suggest.
    """
    return _organization.using(organization)


def qualify(name: str) -> str:
    """Return a stack's name with the selected organization, unless it has one."""
    if "/" in name or not _organization.value:
        return name
    return f"{_organization.value}/{name}"


def qualify_hints(text: str) -> str:
    """Add the selected organization to the commands in a message, which would otherwise mean another stack."""
    if not _organization.value:
        return text
    replacement = rf"\g<1>{_organization.value}/"
    return _SUGGESTED_COMMAND.sub(lambda command: _SUGGESTED_STACK.sub(replacement, command[0]), text)
