"""Merge a cluster's kubeconfig into the user's, without losing access to another cluster."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from talos_stacks.core.errors import CliError
from talos_stacks.core.files import PRIVATE, replace_file
from talos_stacks.engine.user_config import hold_user_config, read_user_config
from talos_stacks.findings import join_names
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.machinery.yaml.load import load
from talos_stacks.project.git_ignore import keep_out_of_git

_KINDS = ("cluster", "user", "context")
"""A kubeconfig has a list for each. An entry of ``clusters`` has the keys ``name`` and ``cluster``, and so on."""
_CA = "certificate-authority-data"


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
