"""Recognize a state or a project that a newer release has written.

An older release does not know all that such a state stores, and would overwrite it. It would also render such a
project with its own built-in patches, and so take the nodes back to an older config.
"""

import re
from collections.abc import Iterable
from functools import cache
from pathlib import Path
lazy import tomllib
lazy from importlib.metadata import version

from talos_stacks.findings import FindingsError
from talos_stacks.project import DATA, LOCK_FILE, PROJECT
lazy from talos_stacks.project.lock import read_lock

_VERSION = re.compile(r"(\d{1,9})\.(\d{1,9})(?:\.(\d{1,9}))?")


@cache
def installed_release() -> str:
    """Return the version of the running talos-stacks.

    A checkout has it in its source: `pulumi install` installs only the dependencies, so there is no package metadata.
    """
    source = DATA / "pyproject.toml"
    if source.is_file():
        return str(tomllib.loads(source.read_text(encoding="utf-8"))["project"]["version"])
    return version(PROJECT)


def describe_newer_state(stack: str, releases: Iterable[str]) -> str:
    """Return the problem and its fix if one of the releases that a state names is newer than this one, or else ""."""
    return _describe_newer(f"the state of {stack}", max(releases, key=_numbers, default=""))


def describe_newer_project(folder: Path) -> str:
    """Return the problem and its fix if a newer release has written the project's lock file, or else ""."""
    try:
        lock = read_lock(folder)
    except FindingsError:  # reported when the patches are read
        return ""
    return _describe_newer(LOCK_FILE, lock.version if lock else "")


def _describe_newer(subject: str, release: str) -> str:
    numbers = _numbers(release)
    if not numbers or numbers <= _numbers(installed_release()):
        return ""
    newer = ".".join(map(str, numbers))
    return (
        f"{subject} was written by talos-stacks {newer}, but this is {installed_release()}; install {newer} or newer,"
        " and then run `talos-stacks update` (docs/how-to/update.md#work-with-different-releases)"
    )


def _numbers(release: str) -> tuple[int, ...]:
    """Return the three numbers of a version, without the suffix of a prerelease. Return none for any other text."""
    match = _VERSION.match(release)
    return tuple(int(number) for number in match.groups("0")) if match else ()
