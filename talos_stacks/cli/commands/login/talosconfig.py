"""Merge one context into the user's talosconfig."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from talos_stacks.cli.project.user_config import hold_user_config, read_user_config
from talos_stacks.core.files import PRIVATE, replace_file
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.project.git_ignore import keep_out_of_git


def default_path() -> Path:
    """Return the talosconfig that talosctl reads by default."""
    home = Path(os.environ.get("TALOS_HOME", ""))
    return Path(os.environ.get("TALOSCONFIG") or (home if home.is_absolute() else Path.home() / ".talos") / "config")


def merge_context(path: Path, name: str, values: Mapping[str, Any]) -> None:
    """Set values in a context, and make it the current one. The file is replaced atomically, with mode 0600.

    A symlink is followed. Raises CliError, and changes nothing, if the file is not a talosconfig.
    """
    with hold_user_config(path, "name a talosconfig with --talosconfig") as target:
        problem = f"{target} is not a talosconfig, and was left as it is; name another file with --talosconfig"
        config = read_user_config(target, _is_talosconfig, problem)
        keep_out_of_git(target)
        contexts = config.get("contexts") or {}
        context = {**(contexts.get(name) or {}), **values}  # keeps settings such as proxy-url
        replace_file(target, dump([{**config, "context": name, "contexts": {**contexts, name: context}}]), mode=PRIVATE)


def _is_talosconfig(document: object) -> bool:
    if not isinstance(document, dict) or not {"context", "contexts"} & document.keys() or "apiVersion" in document:
        return False
    contexts = document.get("contexts") or {}
    return isinstance(contexts, dict) and all(isinstance(context, dict | None) for context in contexts.values())
