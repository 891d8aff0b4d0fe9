"""The content of a project's requirements.txt: the installed release and its locked dependencies."""

import importlib.metadata
import json
import re

from talos_stacks.project import DATA, PROJECT

FILE = "requirements.txt"
LOCAL_NOTE = "# This path exists only on this machine. For other users and CI, use the URL of a release's wheel."
LATEST_RELEASE = "# Latest release:"
"""Starts the comment that Renovate updates. Changing only the requirement would conflict with the pins below it."""
_GITHUB_RELEASE = re.compile(r"https://github\.com/([^/]+/[^/]+)/releases/download/v")


def pins_in(locked: str) -> list[str]:
    """Return the pins of a locked requirements file without their hashes, which depend on the package index."""
    return re.findall(r"^([a-z0-9][^\s\\]*==\S+(?: ; [^\\\n]+?)?)(?: \\)?$", locked, re.M)


def release_pins() -> list[str]:
    """Return the dependency versions that the installed release was tested with."""
    return pins_in((DATA / FILE).read_text(encoding="utf-8"))


def release_lines() -> list[str]:
    """Return the lines that require talos-stacks from where it was installed, as the installer recorded (PEP 610)."""
    installed = importlib.metadata.distribution(PROJECT)
    origin = json.loads(installed.read_text("direct_url.json") or "{}")
    url = origin.get("url", "")
    if not url:
        return [f"{PROJECT}=={installed.version}", f"{LATEST_RELEASE} {installed.version} on PyPI"]
    note = [LOCAL_NOTE] if url.startswith("file:") else []
    github = _GITHUB_RELEASE.match(url)
    latest = [f"{LATEST_RELEASE} {installed.version} of github.com/{github[1]}"] if github else []
    if "vcs_info" in origin:
        url = f"{origin['vcs_info']['vcs']}+{url}@{origin['vcs_info']['commit_id']}"
    sha256 = origin.get("archive_info", {}).get("hashes", {}).get("sha256")
    return [*note, f"{PROJECT} @ {url}{f'#sha256={sha256}' if sha256 else ''}", *latest]
