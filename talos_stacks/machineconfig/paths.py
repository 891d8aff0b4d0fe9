"""Paths in a machine config, in the form that users write: ``machine.network.interfaces[0].addresses``.

A path in a document with a kind starts with the document's title and a colon, as in
``UserVolumeConfig/local:provisioning.minSize``. A path without one is in the main document. A key that contains a dot
or a bracket can be put in brackets, as in ``machine.sysctls["net.core.somaxconn"]``.
"""

import difflib
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machinery import fields
from talos_stacks.trees import children, walk

MAIN = "v1alpha1"
"""The title of the main document, which has no kind."""
Documents = Mapping[str, Any]
"""A parsed config: plain values by document title."""
_NEEDS_BRACKETS = re.compile(r"[.\[\]:\"' ]")


def format_config_path(title: str, path: Path) -> str:
    """Format a document title and a path for display."""
    text = ""
    for part in path:
        if isinstance(part, int):
            text += f"[{part}]"
        elif not part or _NEEDS_BRACKETS.search(part):
            text += f"[{json.dumps(part)}]"
        else:
            text += f".{part}"
    text = text.removeprefix(".")
    if title == MAIN:
        return text or MAIN
    return f"{title}:{text}" if text else title


def title_of(values: Mapping[str, Any]) -> str:
    """Return a document's title, such as ``v1alpha1``, ``HostnameConfig`` or ``UserVolumeConfig/local``."""
    kind, name = values.get("kind"), values.get("name")
    if not isinstance(kind, str) or not kind:
        return MAIN
    return f"{kind}/{name}" if isinstance(name, str) and name else kind


def locate_field(field: Path, titles: Iterable[str]) -> tuple[str, Path]:
    """Return the title and path that hold a v1alpha1 field, in a config that has documents with these titles."""
    candidates = fields.document_paths_of(field)
    kinds = {title.partition("/")[0]: title for title in titles} if candidates else {}
    return next(((kinds[kind], path) for kind, path in candidates if kind in kinds), (MAIN, field))


def as_v1alpha1(documents: Documents) -> Mapping[str, Any]:
    """Return the main document, with the settings from Talos 1.14 documents mapped back to their v1alpha1 fields."""
    others = ((title.partition("/")[0], values) for title, values in documents.items() if title != MAIN)
    return fields.to_v1alpha1_fields(documents.get(MAIN, {}), others)


def find_path(documents: Documents, text: str) -> tuple[str, Path] | None:
    """Return the document title and path that a text refers to, or None if the config has no such path."""
    normalized = normalize_path(text)
    return next(
        (path for path in all_paths(documents) if normalize_path(format_config_path(*path)) == normalized), None
    )


def normalize_path(text: str) -> str:
    """Normalize a path's text by removing brackets and quotes, so that all spellings are equal."""
    return re.sub(r"[\[\].\"']+", ".", text.removeprefix(f"{MAIN}:")).strip(".:")


def all_paths(documents: Documents) -> Iterator[tuple[str, Path]]:
    """Yield the title and path of every value, including the documents themselves."""
    for title, values in documents.items():
        yield from ((title, path) for path, _ in walk(values))


def similar_paths(documents: Documents, text: str, also: Iterable[str] = ()) -> list[str]:
    """Return the paths that are most similar to a text, best first."""
    known = dict.fromkeys(also)
    known |= dict.fromkeys(format_config_path(*path) for path in all_paths(documents))
    tail = text.rpartition(":")[2].rpartition(".")[2]
    same_end = [path for path in known if tail and path.endswith((f".{tail}", f":{tail}"))]
    close = difflib.get_close_matches(text, list(known), n=5, cutoff=0.6)
    return list(dict.fromkeys([*close[:3], *same_end, *close]))[:5]


def value_at(values: Any, path: Path) -> Any:
    """Return the value at a path, or raise LookupError."""
    for part in path:
        fits = isinstance(values, list) if isinstance(part, int) else isinstance(values, dict)
        if not fits:
            raise KeyError(part)
        values = values[part]
    return values


def all_at(values: Any, *steps: str) -> Iterator[tuple[Path, Any]]:
    """Yield the path and value of each non-null match. The step ``*`` matches any map key or list index."""
    for index, step in enumerate(steps):
        if step == "*":
            return (
                ((*steps[:index], part, *path), value)
                for part, item in children(values)
                for path, value in all_at(item, *steps[index + 1 :])
            )
        if not isinstance(values, dict) or step not in values:
            return iter(())
        values = values[step]
    return iter(() if values is None else ((steps, values),))


def leaves(values: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Yield every scalar, empty list and empty map with its path, in order."""
    if isinstance(values, dict | list) and values:
        for part, item in children(values):
            yield from leaves(item, (*path, part))
    else:
        yield path, values
