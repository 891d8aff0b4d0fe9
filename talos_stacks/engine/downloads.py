"""Keep Pulumi from downloading code that nobody has verified: plugins, and the packages of a missing .venv."""

import os
import sys
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from talos_stacks.core.console.wrapping import write_message
from talos_stacks.engine.flags import flag_names, parse_arguments
from talos_stacks.engine.shims import find_language_host
from talos_stacks.engine.start_guards import starts_plugins
from talos_stacks.engine.tools import PULUMI, ToolError
from talos_stacks.engine.tools.checksums import RECORD, known_checksums, use_project
from talos_stacks.engine.tools.plugins import PLUGINS, install_plugins, record_plugins
from talos_stacks.engine.tools.settings import download_host, is_mirror
from talos_stacks.project import LOCK_FILE, is_project, is_simulated

NO_ACQUISITION = "PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION"
_PLUGIN_KINDS = frozenset({"resource", "language", "analyzer", "converter", "tool"})
"""The words after ``plugin install`` that select a single plugin."""
_TIMEOUT = 30.0  # seconds


def prepare_downloads(pulumi: Path, arguments: Sequence[str], project: Path) -> dict[str, str]:
    """Install what ``pulumi ARGUMENTS`` would download, and return the variables that stop it. Raises ToolError."""
    words = [word for flag, word in parse_arguments(arguments) if not flag]
    flags = {*flag_names(arguments)}
    if is_simulated() or not words or flags & {"-h", "--help"}:  # the lab has its own plugins, and downloads none
        return {}
    if starts_plugins(arguments):
        _require_environment(pulumi, project)
        _install_once(pulumi, project)
    elif words[0] == "install" or words[:2] == ["plugin", "install"]:
        with use_project(project):
            _install_on_request(pulumi, words, has_file=bool(flags & {"-f", "--file"}))
            if words[0] == "plugin" and not _PLUGIN_KINDS & {*words} and is_project(project):
                _record_all_platforms()
    return {NO_ACQUISITION: os.environ.get(NO_ACQUISITION) or "true"}


@cache
def _install_once(pulumi: Path, project: Path) -> None:
    """Do not wait for an unreachable server again each time that a command runs Pulumi."""
    with use_project(project):
        install_plugins(pulumi, PLUGINS, _report)


def _install_on_request(pulumi: Path, words: Sequence[str], *, has_file: bool) -> None:
    """Raise ToolError if a requested plugin cannot be downloaded, because Pulumi would then fetch it unverified."""
    is_named = bool(_PLUGIN_KINDS & {*words})
    if not has_file:
        requested = (plugin for plugin in PLUGINS if plugin.name in words or not is_named)
        install_plugins(pulumi, requested, _report, are_required=True)


def _record_all_platforms() -> None:
    """Record what another machine needs to download Pulumi and the plugins from a mirror. Raises ToolError."""
    from talos_stacks.engine.tools.download import published_checksums, record_published  # slow to import
    from talos_stacks.engine.tools.transfer import UnavailableError

    host, pins = download_host(), PULUMI.pinned_checksums()
    if host is None or is_mirror(host) or PULUMI.release is None:
        return
    try:
        if {*PULUMI.release.archives(PULUMI.version).values()} - known_checksums(pins).keys():
            record_published(published_checksums(PULUMI.release, PULUMI.version, host, _TIMEOUT), pins, _report)
        record_plugins(host, _report)
    except UnavailableError as error:
        raise ToolError(f"cannot record all checksums in {RECORD}: {error}; run this command again") from None


def _report(line: str) -> None:
    write_message(line, sys.stderr)


def _require_environment(pulumi: Path, project: Path) -> None:
    """Raise ToolError if the real language host would create the project's .venv.

    It would add the newest pip, setuptools and wheel without hashes, and run pip with the stack's secrets.
    """
    if not (project / LOCK_FILE).exists() or any(project.glob(".venv/*")) or not find_language_host(pulumi):
        return
    if b"virtualenv: .venv" in (project / "Pulumi.yaml").read_bytes():
        raise ToolError(f"{project} has no .venv, and Pulumi would fill one with unverified packages; run `make setup`")
