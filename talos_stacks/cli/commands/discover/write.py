"""Write a completed cluster into its stack file, and keep the rest of the text."""

import re
import shutil
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from talos_stacks import findings
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.editing import set_value
from talos_stacks.migration.yaml_writer import Blank
from talos_stacks.topology.role import ROLES
from talos_stacks.topology.stackfile import StackFileError
from talos_stacks.topology.stackfile.document import StackDocument

_BYTE_ORDER_MARK = "\ufeff"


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

    Raises CliError, and leaves the file alone, unless the new text reads back as exactly those changes.
    """
    cluster, path = without_blanks(cluster), stack.path.resolve()
    changes = list(_differences(stack.cluster, cluster, ()))
    if not changes:
        return False
    content = path.read_bytes().decode()
    text, document = content.removeprefix(_BYTE_ORDER_MARK), StackDocument.parse(path.name, content.encode())
    before, (_, key) = document.values, document.cluster_path
    try:
        for location, value in changes:
            text = set_value(text, ("config", key, *location), value)
        after = StackDocument.parse(path.name, text.encode()).values
    except (ConfigError, StackFileError):
        after = {}
    if before["config"][key] != stack.cluster:
        raise CliError(f"nothing was written: {stack.path.name} has changed in the meantime; repeat the command")
    if after != {**before, "config": {**before["config"], key: cluster}}:
        keys = findings.join_names((findings.format_path(location) for location, _ in changes), limit=5)
        problem = f"{stack.path.name} shares values through YAML anchors where {keys} would be set"
        raise CliError(f"nothing was written: {problem}; write those values out, or move them to a role")
    temporary = path.with_name(f".{path.name}.new")
    temporary.write_bytes((_BYTE_ORDER_MARK * content.startswith(_BYTE_ORDER_MARK) + text).encode())
    shutil.copymode(path, temporary)
    temporary.replace(path)
    return True


def _differences(old: Any, new: Any, path: findings.Path) -> Iterator[tuple[findings.Path, Any]]:
    """Yield the path and the value of each change. Nothing is ever removed."""
    if old and isinstance(old, dict) and isinstance(new, dict):
        for key, value in new.items():
            yield from _differences(old[key], value, (*path, key)) if key in old else [((*path, key), value)]
    elif old and isinstance(old, list) and isinstance(new, list):
        for index, value in enumerate(new):
            yield from (
                _differences(old[index], value, (*path, index)) if index < len(old) else [((*path, index), value)]
            )
    elif old != new:
        yield path, new
