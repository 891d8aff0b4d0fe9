"""Write a new stack with its patches, or a changed cluster into its stack file."""

import copy
import os
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

from talos_stacks.core.errors import CliError
from talos_stacks.core.files import replace_file
from talos_stacks.core.internal_variables import LAB_COPIES_VARIABLE
from talos_stacks.engine import backend
from talos_stacks.engine.stack_file import StackFile, read
from talos_stacks.findings import Path as KeyPath
from talos_stacks.findings import parse_path
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load
from talos_stacks.project.shared_files import read_shared_file
from talos_stacks.project.write_files import differs, write_all
from talos_stacks.topology import stackfile
from talos_stacks.topology.schema import CLUSTER_KEY
from talos_stacks.topology.stackfile import StackFileError, settings_files
from talos_stacks.topology.stackfile.document import edit_cluster


def edited_content(stack: StackFile, cluster: Mapping[str, Any]) -> bytes:
    """Return the stack file with the values in which ``cluster`` differs. Raises CliError or StackFileError."""
    if read(stack.name, stack.folder).cluster != stack.cluster:
        raise CliError(f"nothing was written: {stack.path.name} has changed in the meantime; repeat the command")
    return edit_cluster(stack.path.name, stack.path.read_bytes(), cluster, partial(read_shared_file, stack.folder))


def save_cluster(stack: StackFile, cluster: Mapping[str, Any]) -> None:
    """Replace the stack file atomically with its ``edited_content``."""
    replace_file(stack.path.resolve(), edited_content(stack, cluster))


def set_cluster_value(stack: StackFile, path: str, value: int | str) -> None:
    """Set a value in a stack's topology. ``path`` is relative to the ``cluster`` key. Raises CliError."""
    # A program that passes only patches also stores the topology that it reads from the file.
    if stack.is_stored and read(stack.name, stack.folder).config.get("cluster") != stack.cluster:
        raise CliError(f"the program holds the topology, so set {path} to {value} there, and run `talos-stacks up`")
    # Pulumi does not know the inherited values, except in the lab's copy of the file.
    if len(settings_files(stack.name, stack.folder)) > 1 and not os.environ.get(LAB_COPIES_VARIABLE):
        _save_value(read(stack.name, stack.folder), parse_path(path), value)
    else:
        backend.set_value(stack, f"cluster.{path}", value)


def _save_value(stack: StackFile, path: KeyPath, value: object) -> None:
    """Set one value of the cluster, and add the mappings that lead to it."""
    cluster = parent = copy.deepcopy(stack.cluster)
    for key in path[:-1]:
        parent[key] = parent.get(key) or {}
        parent = parent[key]
    parent[path[-1]] = value
    save_cluster(stack, cluster)


def write_stack_files(name: str, files: Mapping[str, str], folder: Path, *, force: bool) -> None:
    """Write the files of stack `name`. The stack file comes last, so that it never exists without its patches.

    An existing stack file with the same cluster is kept, because Pulumi writes to it too. `force` overwrites files
    that differ, except for a stack file with other content. Raises CliError before anything is written.
    """
    stack = f"Pulumi.{name}.yaml"
    if stack in files and _has_same_cluster(folder / stack, files[stack]):
        files = {file: text for file, text in files.items() if file != stack}
    if force and stack in files and differs(folder / stack, files[stack]) and (others := _other_keys(name, folder)):
        message = f"nothing was written: {stack} contains more than the cluster, and this would be lost: {others}"
        raise CliError(f"{message}; write to another directory and merge the differences")
    write_all({file: files[file] for file in sorted(files, key=stack.__eq__)}, folder, force=force)


def _has_same_cluster(path: Path, text: str) -> bool:
    """Return whether a stack file exists and has the same cluster as `text`."""
    return path.exists() and _cluster(path.read_text(encoding="utf-8", errors="replace")) == _cluster(text)


def _cluster(text: str) -> Any:
    """Return the cluster in a stack file's text, or None."""
    try:
        return load(text)[0]["config"][CLUSTER_KEY]
    except ConfigError, LookupError, TypeError:
        return None


def _other_keys(name: str, folder: Path) -> str:
    """List a stack file's keys other than the cluster, such as its secrets."""
    try:
        parsed = stackfile.read(name, folder)
    except StackFileError:
        return "it cannot be read"
    return ", ".join(sorted(({*parsed.config} - {"cluster"}) | ({*parsed.top} - {"config"})))
