"""Write a completed cluster into its stack file, and keep the rest of the text."""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from talos_stacks.engine.stack_file import StackFile
from talos_stacks.engine.workspace.editing import save_cluster
from talos_stacks.migration.yaml_writer import Blank
from talos_stacks.topology.role import ROLES


def without_blanks(value: Any, *, placeholders: bool = False) -> Any:
    """Replace each blank with null, or with its placeholder."""
    if isinstance(value, Mapping):
        return {key: without_blanks(item, placeholders=placeholders) for key, item in value.items()}
    if isinstance(value, list):
        return [without_blanks(item, placeholders=placeholders) for item in value]
    return (value.placeholder if placeholders else None) if isinstance(value, Blank) else value


def patched_roles(patches: Path) -> set[str]:
    """Return the built-in roles that the patches treat by name, in a folder or perhaps in a template."""
    templates = (path.read_bytes() for path in patches.rglob("*.j2") if path.is_file())
    has_comparison = any(re.search(rb"\.role\s*(==|!=|(not )?in\b)", text) for text in templates)
    return {role for role in ROLES if has_comparison or (patches / "role" / role).exists()}


def write_cluster(stack: StackFile, cluster: Mapping[str, Any]) -> bool:
    """Set the values in which ``cluster`` differs from the stack file, and return whether there are any.

    Raises CliError or StackFileError, and leaves the file alone, unless it reads back as exactly those changes.
    """
    cluster = without_blanks(cluster)
    if cluster == stack.cluster:
        return False
    save_cluster(stack, cluster)
    return True
