"""Locate the user's project, its stacks, and the data files that ship with the package."""

import os
import re
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.findings import Finding, Location

PROJECT = "talos-stacks"
"""The namespace of the stack config, and the name of a standard project in Pulumi.yaml."""
LOCK_FILE = "talos-stacks.json"
"""The file in which ``talos-stacks new`` and ``talos-stacks update`` record what they wrote."""
SCHEMA_FILE = "docs/stack.schema.json"
"""The JSON schema of stack files, in a project and below ``DATA``."""
PACKAGE = Path(__file__).resolve().parents[1]
"""The folder of the installed package."""
DATA = PACKAGE / "data" if (PACKAGE / "data").is_dir() else PACKAGE.parent
"""The folder with the shipped patches, docs and pipelines: ``data/`` in a wheel, the root of a checkout."""
TEMPLATE = Path(__file__).resolve().with_name("template")
"""The folder with the files that only a new project has."""
_ALMOST_A_STACK_FILE = re.compile(
    r"pulumi[._ -](?P<yaml>.+?)\.ya?ml(?:\.txt)?|pulumi\.(?P<json>.+)\.json", re.IGNORECASE
)


@dataclass(frozen=True)
class StackRef:
    """A stack's name and the path of its file, which may not have been read yet."""

    name: str
    path: Path

    @property
    def folder(self) -> Path:
        return self.path.parent


def simulated_stack() -> str:
    """Return the stack whose lab this process runs in, or "" outside of a lab."""
    return os.environ.get("LAB_STACK", "")


def is_simulated() -> bool:
    """Return whether this process runs inside a lab, whose stack files still name the real platform."""
    return bool(simulated_stack())


def stack_names(folder: Path) -> tuple[str, ...]:
    stacks = (path.name.removeprefix("Pulumi.").removesuffix(".yaml") for path in folder.glob("Pulumi.*.yaml"))
    return tuple(sorted(filter(None, stacks)))


def ignored_stack_files(folder: Path) -> list[Finding]:
    """Report each file that is named almost like a stack file. No command reads it."""
    findings = []
    for path in sorted(folder.glob("[Pp][Uu]*")):
        match = _ALMOST_A_STACK_FILE.fullmatch(path.name)
        if match is None:
            continue
        stack = match["yaml"] or match["json"]
        expected = f"Pulumi.{stack}.yaml"
        if path.name == expected:
            continue
        hint = f"to use it as a stack file, rename it to {expected}"
        if stack in stack_names(folder):
            hint = f"move what you need from it to {expected}, which is the file of that stack"
        findings.append(Finding(Location(path.name), "is ignored", hint))
    return findings


def is_project(folder: Path) -> bool:
    """Return whether a folder is a talos-stacks project. A project does not need a patches/ folder."""
    project_file = folder / "Pulumi.yaml"
    if not project_file.is_file():
        return False
    if (folder / "patches").is_dir() or (folder / LOCK_FILE).is_file():
        return True
    try:
        text = project_file.read_text(encoding="utf-8-sig", errors="replace")
    except OSError:
        return False
    # A program that uses the library has any name, but it declares the provider plugin or has it on PATH.
    is_ours = bool(re.search(rf"^name: *[\"']?{PROJECT}(?![\w.-])|\btalos-lifecycle\b", text, re.M))
    is_ours = is_ours or any(map(_describes_cluster, folder.glob("Pulumi.*.yaml")))
    # With `main`, the file only points to a project elsewhere, as the lab's copy does.
    return is_ours and not re.search("^main:", text, re.M)


def _describes_cluster(stack_file: Path) -> bool:
    try:
        return f"{PROJECT}:cluster".encode() in stack_file.read_bytes()
    except OSError:
        return False


def no_stack_file_message(folder: Path) -> str:
    hints = [*map(str, ignored_stack_files(folder))] or ["create Pulumi.NAME.yaml from one of the examples"]
    return "; ".join([f"there is no stack file in {folder}", *hints])


def no_project_message() -> str:
    return f"there is no project in {Path.cwd()} or above it; create one with `talos-stacks new`"


def find_project() -> Path | None:
    """Return the nearest project at or above the working directory, or None if there is none.

    Raises FileNotFoundError if the working directory has been deleted.
    """
    here = Path.cwd()
    return next((folder for folder in (here, *here.parents) if is_project(folder)), None)
