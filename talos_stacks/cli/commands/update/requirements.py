"""Merge the installed release and its pins into a project's requirements.txt."""

import importlib.metadata
import re

from talos_stacks.cli.commands.new.requirements import FILE, LATEST_RELEASE, LOCAL_NOTE, release_lines, release_pins
from talos_stacks.project import PROJECT
from talos_stacks.project.lock import ProjectLock, file_history

_GENERATED_COMMENTS = (LOCAL_NOTE, LATEST_RELEASE, "# Only this machine has it.")
_NAME = re.compile(r"([A-Za-z0-9][\w.-]*)\s*(?:[\[=<>~!@;#]|$)")
_LOCAL_URL = re.compile(r"@ *(?:git\+)?file:")


def merge_requirements(text: str, lock: ProjectLock | None) -> tuple[str, list[str]]:
    """Return the new text and notes for the user.

    The lines that a release wrote are replaced, and the user's lines follow them. The user's version of a dependency
    wins, unless talos-stacks requires exactly one version of it: pip could then install nothing.
    """
    installed = importlib.metadata.distribution(PROJECT)
    pins = release_pins()
    generated = {*pins, *file_history().pins, *(lock.pins if lock else ())}
    exact = {_package(line) for line in installed.requires or () if "==" in line.partition(";")[0]}
    pinned = set(map(_package, pins))
    release, own, notes = [], [], []
    for line in re.sub(r"\s*\\\r?\n\s*--hash=\S+", "", text).splitlines():
        package = _package(line)
        if package == PROJECT or line.startswith(_GENERATED_COMMENTS):
            release.append(line)
        elif line.strip() in generated:
            continue
        elif package in exact:
            notes.append(f"{FILE}: your version of {package} is replaced, because this release requires another one")
        else:
            own.append(line)
            if package in pinned:
                notes.append(f"{FILE}: your version of {package} is kept; remove it to use the tested version")
    if not _is_shared_source(release, installed.version, lock):
        release = release_lines()
    replaced = set(map(_package, own))
    return "\n".join([*release, *(pin for pin in pins if _package(pin) not in replaced), *own, ""]), notes


def _is_shared_source(lines: list[str], version: str, lock: ProjectLock | None) -> bool:
    """Return whether the lines name a published source of the release that was installed here from a local path."""
    requirement = "".join(line for line in lines if _package(line) == PROJECT)
    is_same_release = lock is not None and lock.version == version and version in requirement
    return is_same_release and not _LOCAL_URL.search(requirement) and any(map(_LOCAL_URL.search, release_lines()))


def _package(line: str) -> str:
    """Return the normalized name of the package that a line requires, or an empty string."""
    match = _NAME.match(line.strip())
    return re.sub(r"[-_.]+", "-", match[1]).lower() if match else ""
