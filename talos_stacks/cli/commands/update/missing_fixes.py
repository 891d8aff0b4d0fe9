"""Find the security fixes that a project still lacks after an update, because they belong in the user's own lines.

The content of the files decides, so every update reports a fix until the user has made it.
"""

import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from talos_stacks.cli.commands.new import requirements
from talos_stacks.cli.commands.new.files import INSTALLER
from talos_stacks.cli.commands.update.changes import FileChange, read_file
from talos_stacks.findings import Finding, Location
from talos_stacks.project import DATA

_GITLAB, _OPERATOR = "pipelines/gitlab.yml", "pipelines/operator.yaml"
_RUN = "pipelines/run"
_SAVES_PLANS = re.compile(r"^[^#\n]*\bplan\b", re.M)
_CHECKS_PLANS = re.compile(r"^[^#\n]*\bpreview\b.* --plans\b", re.M)
_UNCHECKED_PIP = re.compile(r"^(?!.*--require-hashes)[^#\n]*\bpip3? install\b.* requirements\.txt", re.M)
_STEP_WITH_SECRETS = re.compile(r"^[^#\n]*\bpipelines/run +(?!validate\b)", re.M)
_SETUP_STEP = re.compile(r"^[^#\n]*\bmake\b.* setup\b", re.M)
_IMAGE_WITHOUT_DIGEST = re.compile(r"^ *image: (?!.*@sha256:)[^\s&*]", re.M)


def find_missing_fixes(project: Path, changes: Sequence[FileChange]) -> Iterator[Finding]:
    """Report each file that still installs unverified code, installs with secrets, or can hide an erasure."""
    planned = {change.name: change.new for change in changes}

    def text_of(name: str) -> str:
        content = planned[name] if name in planned else read_file(project, name)
        return (content or b"").decode("utf-8-sig", "replace")

    yield from requirements.unverified_entries(text_of(requirements.FILE))
    if _UNCHECKED_PIP.search(text_of("Makefile")):
        hint = f"replace its pip command with `$(BIN)/python -I {INSTALLER}`"
        yield Finding(Location("Makefile"), "runs pip with all variables, and does not require hashes", hint)
    for path in sorted([*project.glob(".github/workflows/*.y*ml"), *project.glob("pipelines/github/*.yml")]):
        name = path.relative_to(project).as_posix()
        if _STEP_WITH_SECRETS.search(text_of(name)) and not _SETUP_STEP.search(text_of(name)):
            hint = "in each job, add the step `- run: make setup` before the one with pipelines/run"
            yield Finding(Location(name), "installs packages in a step that has secrets", hint)
    if _SAVES_PLANS.search(text_of(_RUN)) and not _CHECKS_PLANS.search(text_of(_RUN)):
        hint = f"take the functions `plan` and `propose` from {DATA / _RUN}"
        yield Finding(Location(_RUN), "does not check that the summary shows all that the plans erase", hint)
    if "kind: Stack" in text_of(_OPERATOR) and not _SETUP_STEP.search(text_of(_OPERATOR)):
        hint = f"take `workspaceTemplate` from {DATA / _OPERATOR}, and apply the file again"
        yield Finding(Location(_OPERATOR), "installs unverified packages and plugins with the stack's secrets", hint)
    for name in (_GITLAB, _OPERATOR):
        is_pinned = not _IMAGE_WITHOUT_DIGEST.search((DATA / name).read_text(encoding="utf-8"))
        if is_pinned and _IMAGE_WITHOUT_DIGEST.search(text_of(name)):
            yield Finding(Location(name), "names an image without a digest", f"take the image from {DATA / name}")
