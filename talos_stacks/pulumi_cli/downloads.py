"""Keep Pulumi from downloading code that nobody has verified: plugins, and the packages of a missing .venv."""

import os
import sys
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from talos_stacks.project import LOCK_FILE, is_simulated
from talos_stacks.pulumi_cli.console.wrapping import write_message
from talos_stacks.pulumi_cli.flags import flag_names, parse_arguments
from talos_stacks.pulumi_cli.shims import find_language_host
from talos_stacks.pulumi_cli.start_guards import starts_plugins
from talos_stacks.pulumi_cli.tools import ToolError
from talos_stacks.pulumi_cli.tools.plugins import PLUGINS, Plugin, install_plugins, pinned_checksums

NO_ACQUISITION = "PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION"


def prepare_downloads(pulumi: Path, arguments: Sequence[str], project: Path) -> dict[str, str]:
    """Install what ``pulumi ARGUMENTS`` would download, and return the variables that stop it. Raises ToolError."""
    words = [word for flag, word in parse_arguments(arguments) if not flag]
    flags = {*flag_names(arguments)}
    if is_simulated() or not words or flags & {"-h", "--help"}:  # the lab has its own plugins, and downloads none
        return {}
    if starts_plugins(arguments):
        _require_environment(pulumi, project)
    if not pinned_checksums():
        return {}
    if starts_plugins(arguments) or words == ["install"] or words == ["plugin", "install"]:
        _install_once(pulumi, PLUGINS)
    elif words[:2] == ["plugin", "install"] and not flags & {"-f", "--file"}:
        _install_once(pulumi, tuple(plugin for plugin in PLUGINS if plugin.name in words))
    return {NO_ACQUISITION: os.environ.get(NO_ACQUISITION) or "true"}


@cache
def _install_once(pulumi: Path, plugins: tuple[Plugin, ...]) -> None:
    """Do not wait for an unreachable server again each time that a command runs Pulumi."""
    install_plugins(pulumi, plugins, lambda line: write_message(line, sys.stderr))


def _require_environment(pulumi: Path, project: Path) -> None:
    """Raise ToolError if the real language host would create the project's .venv.

    It would add the newest pip, setuptools and wheel without hashes, and run pip with the stack's secrets.
    """
    if not (project / LOCK_FILE).exists() or any(project.glob(".venv/*")) or not find_language_host(pulumi):
        return
    if b"virtualenv: .venv" in (project / "Pulumi.yaml").read_bytes():
        raise ToolError(f"{project} has no .venv, and Pulumi would fill one with unverified packages; run `make setup`")
