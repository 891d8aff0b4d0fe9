"""Lock and read a user's kubeconfig or talosconfig, which has the credentials of several clusters."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from talos_stacks.core.errors import CliError
from talos_stacks.engine import locks
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.composer import describe_lookalike, find_foreign_text, separator_hint
from talos_stacks.machinery.yaml.emit import Verbatim, format_scalar
from talos_stacks.machinery.yaml.load import (
    PLAIN,
    STRING,
    Node,
    ScalarNode,
    SequenceNode,
    compose,
    is_merge,
    is_null,
    line,
    value_of,
)
from talos_stacks.project.texts import read_text_file


@contextmanager
def hold_user_config(path: Path, hint: str) -> Iterator[Path]:
    """Lock a config in which several clusters have a context, so that a run for another one loses none of them.

    Yields the file that a symlink leads to. Raises CliError with ``hint`` if that is not a regular file.
    """
    target = path.resolve()
    if target.exists() and not target.is_file():
        raise CliError(f"{path} is not a regular file; {hint}")
    target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with locks.hold(target.with_name(f".{target.name}.lock")):
        yield target


def read_user_config(path: Path, is_valid: Callable[[object], bool], problem: str) -> dict[str, Any]:
    """Return the only YAML document of a config, or {} if the file is missing or empty.

    ``dump`` writes it back with the same meaning in every dialect of YAML. Raises CliError with ``problem`` if the
    file has any other content.
    """
    if not path.is_file():
        return {}
    text = read_text_file(path)
    try:
        nodes = [node for node in compose(text) if value_of(node)]
    except ConfigError as error:  # Its message could quote a key.
        raise CliError(problem + _describe_damage(path, text, error.problems[0].line)) from None
    if not nodes:
        return {}
    if len(nodes) > 1:
        raise CliError(f"{problem}\n{path}:{line(nodes[1])}: starts a second YAML document")
    document = _as_written(nodes[0], path)
    if not is_valid(document):
        raise CliError(problem + _describe_damage(path, text, None))
    return dict(document)


def _describe_damage(path: Path, text: str, error_line: int | None) -> str:
    """Return another line for the error if the text shows its cause. It quotes nothing."""
    if foreign := find_foreign_text(text):
        return f"\n{path}:{foreign.line}: {foreign.message}"
    for number, content in enumerate(text.split("\n"), start=1):
        if hint := separator_hint(content.partition("#")[0].lstrip(" ")):
            return f"\n{path}:{number}: {hint}"
    if error_line is None:
        return ""
    return f"\n{path}:{error_line}: is not valid YAML{describe_lookalike(text, error_line)}"


def _as_written(node: Node, path: Path) -> Any:
    """Convert a valid node without deciding the types of its scalars."""
    if isinstance(node, ScalarNode):
        return _scalar_as_written(node)
    if isinstance(node, SequenceNode):
        return [_as_written(item, path) for item in node.value]
    result: dict[Any, Any] = {}
    for key, child in node.value:
        value = _as_written(child, path)
        if not is_merge(key):
            result[_scalar_as_written(key)] = value
            continue
        merged: dict[Any, Any] = {}
        for source in value if isinstance(value, list) else [value]:
            merged = source | merged
        if any(result[name] != merged[name] for name in result.keys() & merged.keys()):
            raise CliError(
                f"{path}:{line(key)}: << repeats a key above it, and tools disagree on which value counts,"
                " so nothing was written; make << the first key of its map"
            )
        result |= merged
    return result


def _scalar_as_written(node: ScalarNode) -> str | None:
    """Keep the spelling of a scalar whose type depends on the reader.

    kubectl reads ``yes`` as true, and talosctl reads ``007`` in a text field with its zeros.
    """
    text: str = node.value
    if is_null(node):
        return None
    if node.tag not in (PLAIN, STRING):
        return Verbatim(f"!<{node.tag}> {json.dumps(text, ensure_ascii=False)}")
    is_ambiguous = node.tag == PLAIN and format_scalar(text, "") == f'"{text}"'
    return Verbatim(text) if is_ambiguous else text
