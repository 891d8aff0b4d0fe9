"""The content of a project's requirements files: the installed release and its locked dependencies."""

import hashlib
import importlib.metadata
import json
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

from talos_stacks.findings import Finding, Location
from talos_stacks.project import DATA, PROJECT
from talos_stacks.project.install_packages import HASHES, REQUIREMENTS

FILE = REQUIREMENTS
LOCAL_NOTE = "# This path exists only on this machine. For other users and CI, use the URL of a release's wheel."
UNKNOWN_NOTE = "# The source of this release is unknown. Enter the URL of its wheel, then run `talos-stacks update`."
UNKNOWN_SOURCE = "file:///URL-OF-THE-RELEASE"
"""Makes pip fail. For a name without a URL, pip would ask a public index, where anyone can publish under our name."""
LATEST_RELEASE = "# Latest release:"
"""Starts the comment that Renovate updates. Changing only the requirement would conflict with the pins below it."""
WHEELS_ONLY = "--only-binary :all:"
_BUILD_LOCK = "requirements-build.txt"
_HASHES_NOTE = f"# `talos-stacks update` writes this file, and `make setup` installs it before {FILE}."
_GITHUB_RELEASE = re.compile(r"https://github\.com/([^/]+/[^/]+)/releases/download/v")
_NAME = re.compile(r"([A-Za-z0-9][\w.-]*)\s*(?:[\[=<>~!@;#\\]|--hash|$)")
_HASH_OPTION = re.compile(r"(?:\s*\\\r?\n)?\s*--hash[= ]\S+")
_INDEX_OPTION = re.compile(r"\s*(-i|-f|--(extra-)?index-url|--no-index|--find-links|--trusted-host)")
_WITHOUT_PACKAGES = re.compile(r"\s*(#|$|--(no-binary|only-binary|prefer-binary|pre|require-hashes)\b)")


def entries_in(text: str) -> list[str]:
    """Split a requirements file into lines. A line that is continued with a backslash stays one entry."""
    return re.findall(r"(?:(?![ \t]*#).*\\\n)*.*\n", "".join(f"{line}\n" for line in text.splitlines()))


def without_hashes(entry: str) -> str:
    """Return an entry without its ``--hash`` options and its final newline."""
    return _HASH_OPTION.sub("", entry).removesuffix("\n")


def package_of(entry: str) -> str:
    """Return the normalized name of the package that an entry requires, or an empty string."""
    match = _NAME.match(entry.strip())
    return re.sub(r"[-_.]+", "-", match[1]).lower() if match else ""


def lacks_hash(entry: str) -> bool:
    """Return whether an entry makes pip install anything but a wheel with a known hash."""
    if _INDEX_OPTION.match(entry) or _WITHOUT_PACKAGES.match(entry):
        return False
    if "://" in entry and ".whl" not in entry:
        return True
    return not (_HASH_OPTION.search(entry) or "#sha256=" in entry)


def pins_in(locked: str) -> list[str]:
    """Return the pins of a locked requirements file without their hashes."""
    return [without_hashes(entry) for entry in entries_in(locked) if package_of(entry)]


def release_pins() -> list[str]:
    """Return the dependency versions that the installed release was tested with."""
    return pins_in((DATA / FILE).read_text(encoding="utf-8"))


def requirement_files(release: Sequence[str], own: Sequence[str] = ()) -> dict[str, str]:
    """Return the text of each file by its name. The user's ``own`` entries replace the pins of the same packages.

    pip accepts hashes in a file only if every requirement has one, which a Git URL or a folder cannot. In that case,
    the hashes go into a second file, together with those of the backend that builds talos-stacks.
    """
    replaced = set(map(package_of, own))
    locked = [entry for entry in _locked_entries(FILE) if package_of(entry) not in replaced]
    if not any(map(lacks_hash, (*release, *own))):
        return {FILE: _join(*release, WHEELS_ONLY, *locked, *own)}
    present = replaced | set(map(package_of, locked))
    backend = [entry for entry in _locked_entries(_BUILD_LOCK) if package_of(entry) not in present]
    indexes = [entry for entry in own if _INDEX_OPTION.match(entry)]
    return {
        FILE: _join(*map(without_hashes, (*release, WHEELS_ONLY, *locked, *own))),
        HASHES: _join(_HASHES_NOTE, *indexes, *locked, *backend),
    }


def _locked_entries(name: str) -> list[str]:
    return [entry for entry in entries_in((DATA / name).read_text(encoding="utf-8")) if package_of(entry)]


def _join(*entries: str) -> str:
    return "".join(entry.removesuffix("\n") + "\n" for entry in entries)


def unverified_entries(text: str) -> Iterator[Finding]:
    """Report the entries without a hash by their line, because a URL may contain a password.

    The release's own pins have their hashes in the second file. A commit or a local path needs none.
    """
    pins, line = set(release_pins()), 1
    for entry in entries_in(text):
        location = Location(FILE, line)
        line += entry.count("\n")
        if not lacks_hash(entry) or entry.strip() in pins:
            continue
        if package_of(entry) != PROJECT:
            yield Finding(location, "has no hash", "add one as in docs/how-to/install.md#add-a-package")
        elif "@ git+" not in entry and ("@ file:" not in entry or UNKNOWN_SOURCE in entry):
            hint = "name the release's wheel as talos-stacks @ URL#sha256=HASH, and run `talos-stacks update`"
            yield Finding(location, "does not name a wheel of talos-stacks with its hash", hint)


def release_lines() -> list[str]:
    """Return the lines that require talos-stacks from where it was installed, as the installer recorded (PEP 610)."""
    installed = importlib.metadata.distribution(PROJECT)
    origin = json.loads(installed.read_text("direct_url.json") or "{}")
    url = origin.get("url", "")
    if not url:  # it came from an index or from --find-links
        return [UNKNOWN_NOTE, f"{PROJECT} @ {UNKNOWN_SOURCE}/talos_stacks-{installed.version}-py3-none-any.whl"]
    note = [LOCAL_NOTE] if url.startswith("file:") else []
    github = _GITHUB_RELEASE.match(url)
    latest = [f"{LATEST_RELEASE} {installed.version} of github.com/{github[1]}"] if github else []
    if "vcs_info" in origin:
        url = f"{origin['vcs_info']['vcs']}+{url}@{origin['vcs_info']['commit_id']}"
    elif sha256 := _archive_hash(url, origin.get("archive_info", {})):
        url = f"{url.partition('#')[0]}#sha256={sha256}"
    return [*note, f"{PROJECT} @ {url}", *latest]


def _archive_hash(url: str, archive: dict[str, Any]) -> str:
    """Return the SHA-256 that the installer recorded, or else that of a local wheel, for which uv records none."""
    if recorded := archive.get("hashes", {}).get("sha256"):
        return str(recorded)
    if url.startswith("file:") and url.endswith(".whl"):
        with suppress(OSError):
            return hashlib.sha256(Path(unquote(urlsplit(url).path)).read_bytes()).hexdigest()
    return ""
