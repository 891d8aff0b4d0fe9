"""Merge the installed release and its pins into a project's requirements.txt."""

import importlib.metadata
import re

from talos_stacks.cli.commands.new.requirements import (
    FILE,
    LATEST_RELEASE,
    LOCAL_NOTE,
    UNKNOWN_NOTE,
    package_of,
    release_extras,
    release_lines,
    release_pins,
    requirement_files,
    with_moved_hashes,
)
from talos_stacks.project import PROJECT
from talos_stacks.project.install_packages import WHEELS_ONLY, entries_in, without_hashes
from talos_stacks.project.lock import ProjectLock, file_history

_GENERATED_COMMENTS = (LOCAL_NOTE, UNKNOWN_NOTE, LATEST_RELEASE, "# Only this machine has it.")
_URL = re.compile(r"@ *([^\s#]+)")
_LOCAL_URL = re.compile(r"@ *(?:git\+)?file:")


def merge_requirements(text: str, lock: ProjectLock | None, hashes: str = "") -> tuple[dict[str, str], list[str]]:
    """Return the new text of each requirements file by its name, and notes for the user.

    The lines that a release wrote are replaced, and the user's lines follow them. The user's version of a dependency
    wins, unless talos-stacks requires exactly one version of it: pip could then install nothing.
    ``hashes`` is the text of the second file, if the project has one.
    """
    installed = importlib.metadata.distribution(PROJECT)
    pins = release_pins()
    generated = {WHEELS_ONLY, *pins, *(lock.pins if lock and lock.pins else file_history().pins)}
    exact = {package_of(line) for line in installed.requires or () if "==" in line.partition(";")[0]}
    pinned = set(map(package_of, pins))
    release, own, notes = [], [], []
    for entry in entries_in(text):
        package = package_of(entry)
        if package == PROJECT or entry.startswith(_GENERATED_COMMENTS):
            release.append(entry)
        elif without_hashes(entry).strip() in generated:
            continue
        elif package in exact:
            notes.append(f"{FILE}: your version of {package} is replaced, because this release requires another one")
        else:
            own.append(entry)
            if package in pinned:
                notes.append(f"{FILE}: your version of {package} is kept; remove it to use the tested version")
    requirement = "".join(entry for entry in release if package_of(entry) == PROJECT)
    if _is_better_source(requirement, installed.version, lock):
        release = [entry for entry in release if not entry.startswith((LOCAL_NOTE, UNKNOWN_NOTE))]
    else:
        name = PROJECT + release_extras(requirement)
        release = [line.replace(f"{PROJECT} @", f"{name} @", 1) for line in release_lines()]
    return requirement_files(release, list(with_moved_hashes(own, hashes)), f"{text}\n{hashes}"), notes


def _is_better_source(requirement: str, version: str, lock: ProjectLock | None) -> bool:
    """Return whether the project's line has a URL or a hash of this release that the installation does not know."""
    url = _URL.search(requirement)
    if url is None or _LOCAL_URL.search(requirement) or version not in requirement:
        return False
    lines = release_lines()
    if UNKNOWN_NOTE in lines or f"{PROJECT} @ {url[1]}" in lines:
        return True
    return LOCAL_NOTE in lines and lock is not None and lock.version == version
