"""Read the stack files and patches of a Git tree or an archive into memory."""

import os
import re
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.project import revisions

_INPUT = re.compile(r"patches(/.*)?|Pulumi\.[^/]+\.yaml", re.DOTALL)


@dataclass(frozen=True)
class Link:
    """A symlink, a submodule, or anything else that is neither a regular file nor a folder."""

    target: str


Inputs = Mapping[str, bytes | Link]
"""The stack files and patches, by their path in the project."""


def request_inputs(project: Path, request: str) -> Inputs:
    """Return the inputs in an archive, or those that merging a commit into HEAD gives. Raises CliError."""
    if Path(request).is_file():
        return _archive_inputs(request)
    return tree_inputs(project, revisions.merged_tree(project, request))


def tree_inputs(project: Path, tree: str) -> Inputs:
    """Return the inputs as Git stores them, so that attributes such as ``export-ignore`` cannot hide any."""
    return {
        name: _content(project, mode, object_id)
        for name, mode, object_id in revisions.tree_entries(project, tree)
        if _INPUT.fullmatch(name)
    }


def _content(project: Path, mode: str, object_id: str) -> bytes | Link:
    if mode == revisions.SUBMODULE_MODE:
        return Link(object_id)
    content = revisions.read_blob(project, object_id)
    return Link(os.fsdecode(content)) if mode == revisions.SYMLINK_MODE else content


def _archive_inputs(file: str) -> Inputs:
    """Read an archive that has the project in one top-level folder."""
    inputs: dict[str, bytes | Link] = {}
    try:
        with tarfile.open(file) as archive:
            for member in archive:
                name = member.name.partition("/")[2]
                if _INPUT.fullmatch(name) and not member.isdir():
                    content = archive.extractfile(member) if member.isfile() else None
                    inputs[name] = content.read() if content else Link(member.linkname)
    except (tarfile.TarError, EOFError):
        raise CliError(f"{file} is not a complete tar archive; pass the request's commit instead") from None
    return inputs
