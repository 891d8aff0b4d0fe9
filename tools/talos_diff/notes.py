"""List the titles of the release notes between two tags."""

import tomllib
from collections.abc import Iterator

from tools.talos_diff.report import format_line
from tools.talos_diff.repository import RepositoryError, Tree

_NOTES = "hack/release.toml"


def report_notes(old: Tree, new: Tree) -> Iterator[str]:
    """Yield a line for each new title.

    A patch release has only its own notes, so each one between the tags is read. A minor release repeats the notes of
    its prereleases.
    """
    between = [Tree(new.repository, tag) for tag in new.tags_since(old) if "-" not in tag and tag != new.tag]
    known = _read_notes(old)
    tags: dict[str, list[str]] = {}
    for tree in (*between, new):
        for title, description in _read_notes(tree).items():
            if known.get(title) != description:
                tags.setdefault(title, []).append(tree.tag)
    for title, found_in in tags.items():
        suffix = f" ({', '.join(found_in)})" if between else ""
        yield format_line(f"+ {title}{suffix}", ["machineconfig/version_changes/table.py"])


def _read_notes(tree: Tree) -> dict[str, str]:
    try:
        notes = [note for text in tree.files(_NOTES).values() for note in tomllib.loads(text).get("notes", {}).values()]
    except tomllib.TOMLDecodeError as error:
        raise RepositoryError(f"{_NOTES} of {tree.tag} is not valid TOML: {error}") from None
    return {note["title"]: note.get("description", "") for note in notes}
