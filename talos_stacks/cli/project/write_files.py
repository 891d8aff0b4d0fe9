"""Write stack files, patches and inventories into a project without losing anything that is already there."""

import json
import re
from collections.abc import Container, Mapping
from pathlib import Path
from typing import Any

from talos_stacks.core.errors import CliError
from talos_stacks.core.files import PRIVATE, replace_file
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load
from talos_stacks.project import StackRef
from talos_stacks.project.git_ignore import keep_out_of_git
from talos_stacks.project.inventory import Record, file_name
from talos_stacks.topology import stackfile
from talos_stacks.topology.schema import CLUSTER_KEY
from talos_stacks.topology.stackfile import StackFileError


def write_stack_files(name: str, files: Mapping[str, str], folder: Path, *, force: bool) -> None:
    """Write the files of stack `name`. The stack file comes last, so that it never exists without its patches.

    An existing stack file with the same cluster is kept, because Pulumi writes to it too. `force` overwrites files
    that differ, except for a stack file with other content. Raises CliError before anything is written.
    """
    stack = f"Pulumi.{name}.yaml"
    if stack in files and _has_same_cluster(folder / stack, files[stack]):
        files = {file: text for file, text in files.items() if file != stack}
    if force and stack in files and _differs(folder / stack, files[stack]) and (others := _other_keys(name, folder)):
        message = f"nothing was written: {stack} contains more than the cluster, and this would be lost: {others}"
        raise CliError(f"{message}; write to another directory and merge the differences")
    write_all({file: files[file] for file in sorted(files, key=stack.__eq__)}, folder, force=force)


def write_all(files: Mapping[str, str], folder: Path, *, force: bool, private: Container[str] = ()) -> None:
    """Write files in order. Only the user can read those in `private`, and Git ignores them.

    Raises CliError before anything is written if a file differs, unless `force` is set.
    """
    differing = [str(folder / file) for file, text in files.items() if _differs(folder / file, text)]
    if differing and not force:
        raise CliError("\n".join(["nothing was written: these files differ; overwrite them with --force", *differing]))
    for file in files:
        if file in private:
            keep_out_of_git(folder / file, always=True)
    for file, text in files.items():
        replace_file(folder / file, text, mode=PRIVATE if file in private else None)


def _has_same_cluster(path: Path, text: str) -> bool:
    """Return whether a stack file exists and has the same cluster as `text`."""
    return path.exists() and _cluster(path.read_text(encoding="utf-8", errors="replace")) == _cluster(text)


def _cluster(text: str) -> Any:
    """Return the cluster in a stack file's text, or None."""
    try:
        return load(text)[0]["config"][CLUSTER_KEY]
    except (ConfigError, LookupError, TypeError):
        return None


def _differs(path: Path, text: str) -> bool:
    return path.exists() and path.read_text(encoding="utf-8", errors="replace") != re.sub(r"\r\n?", "\n", text)


def _other_keys(name: str, folder: Path) -> str:
    """List a stack file's keys other than the cluster, such as its secrets."""
    try:
        parsed = stackfile.read(name, folder)
    except StackFileError:
        return "it cannot be read"
    return ", ".join(sorted(({*parsed.config} - {"cluster"}) | ({*parsed.top} - {"config"})))


def write_inventory(stack: StackRef, records: Mapping[str, Record]) -> None:
    """Replace a stack's inventory. ``records`` has the machines by node name."""
    machines = [{**record, "node": name} for name, record in records.items()]
    text = json.dumps({"machines": machines}, indent=2)
    write_all({file_name(stack.name): f"{text}\n"}, stack.folder, force=True)
