"""Lock, read and extend a user's kubeconfig or talosconfig, without losing access to another cluster."""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from talos_stacks.core.errors import CliError
from talos_stacks.core.files import PRIVATE, replace_file
from talos_stacks.engine import locks
from talos_stacks.findings import join_names
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.composer import describe_lookalike, find_foreign_text, separator_hint
from talos_stacks.machinery.yaml.emit import Verbatim, dump, format_scalar
from talos_stacks.machinery.yaml.load import Node, ScalarNode, SequenceNode, compose, is_merge, load, value_of
from talos_stacks.machinery.yaml.resolve import PLAIN, STRING, is_null, line
from talos_stacks.project.git_ignore import keep_out_of_git
from talos_stacks.project.texts import read_text_file

_KINDS = ("cluster", "user", "context")
"""A kubeconfig has a list for each. An entry of ``clusters`` has the keys ``name`` and ``cluster``, and so on."""
_CA = "certificate-authority-data"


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


def merge_kubeconfig(text: str, path: Path, later_paths: Sequence[Path], *, force: bool) -> str:
    """Add a kubeconfig with one context to a file, make that context the current one, and return its name.

    kubectl reads ``later_paths`` after ``path``, so a new entry would hide theirs of the same name. The file is
    replaced atomically, with mode 0600, and a symlink is followed. Raises CliError, and then changes nothing.
    """
    added = load(text)[0]
    with hold_user_config(path, "name a kubeconfig with --out") as target:
        config = _read(path)
        if not force:
            for file in (path, *later_paths):
                _reject_clashes(file, added)
        keep_out_of_git(target)
        keeps_settings = _has_same_ca(config, added)
        for kind in _KINDS:
            _set_entry(config, kind, added[f"{kind}s"][0], keeps_settings=keeps_settings)
        context: str = added["current-context"]
        replace_file(target, dump([{**config, "current-context": context}]), mode=PRIVATE)
    return context


def _reject_clashes(path: Path, added: Mapping[str, Any]) -> None:
    """Raise CliError if the file uses one of the new names for something else than this cluster."""
    config = _read(path)
    existing = {kind: _find(config, kind, _name(added, kind)) for kind in _KINDS}
    context = existing["context"]
    is_own_context = context is None or all(context.get(kind) == _name(added, kind) for kind in ("cluster", "user"))
    if is_own_context and _has_same_ca(config, added):
        return
    clashes = [f"the {kind} {_name(added, kind)}" for kind in _KINDS if existing[kind] is not None]
    if clashes:
        raise CliError(
            f"{path} already has {join_names(clashes)}, which may give access to another cluster, so nothing was"
            " written; name another file with --out, or replace those entries with --force"
        )


def _has_same_ca(config: Mapping[str, Any], added: Mapping[str, Any]) -> bool:
    cluster = _find(config, "cluster", _name(added, "cluster"))
    return cluster is not None and cluster.get(_CA) == added["clusters"][0]["cluster"][_CA]


def _set_entry(config: dict[str, Any], kind: str, entry: Mapping[str, Any], *, keeps_settings: bool) -> None:
    """Add or replace an entry. ``keeps_settings`` keeps what the user has set, such as a proxy or a namespace."""
    values = dict(entry[kind])
    if keeps_settings and kind != "user":  # a user's old credentials could conflict with the new ones
        old = _find(config, kind, entry["name"]) or {}
        values = {**old, **values}
        if "namespace" in old:
            values["namespace"] = old["namespace"]
    others = [other for other in config.get(f"{kind}s") or () if other.get("name") != entry["name"]]
    config[f"{kind}s"] = [*others, {"name": entry["name"], kind: values}]


def _name(added: Mapping[str, Any], kind: str) -> str:
    return str(added[f"{kind}s"][0]["name"])


def _find(config: Mapping[str, Any], kind: str, name: str) -> Mapping[str, Any] | None:
    for entry in config.get(f"{kind}s") or ():
        if entry.get("name") == name:
            return entry.get(kind) or {}
    return None


def _read(path: Path) -> dict[str, Any]:
    problem = f"{path} is not a kubeconfig, so nothing was written; name another file with --out"
    return read_user_config(path, _is_kubeconfig, problem) or {"apiVersion": "v1", "kind": "Config"}


def _is_kubeconfig(document: object) -> bool:
    if not isinstance(document, dict):
        return False
    if document.get("kind") != "Config" and not {"clusters", "users", "current-context"} & document.keys():
        return False
    return all(_is_entry_list(document.get(f"{kind}s") or [], kind) for kind in _KINDS)


def _is_entry_list(entries: object, kind: str) -> bool:
    if not isinstance(entries, list):
        return False
    return all(isinstance(entry, dict) and isinstance(entry.get(kind), dict | None) for entry in entries)
