"""Write a changed cluster into its stack file."""

import copy
import os
from collections.abc import Mapping
from functools import partial
from typing import Any

from talos_stacks.core.errors import CliError
from talos_stacks.core.files import replace_file
from talos_stacks.core.internal_variables import LAB_COPIES_VARIABLE
from talos_stacks.engine import backend
from talos_stacks.engine.stack_file import StackFile, read
from talos_stacks.findings import Path, parse_path
from talos_stacks.project.shared_files import read_shared_file
from talos_stacks.topology.stackfile import settings_files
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
    if stack.is_stored:
        raise CliError(f"the program holds the topology, so set {path} to {value} there, and run `talos-stacks up`")
    # Pulumi does not know the inherited values, except in the lab's copy of the file.
    if len(settings_files(stack.name, stack.folder)) > 1 and not os.environ.get(LAB_COPIES_VARIABLE):
        _save_value(read(stack.name, stack.folder), parse_path(path), value)
    else:
        backend.set_value(stack, f"cluster.{path}", value)


def _save_value(stack: StackFile, path: Path, value: object) -> None:
    """Set one value of the cluster, and add the mappings that lead to it."""
    cluster = parent = copy.deepcopy(stack.cluster)
    for key in path[:-1]:
        parent[key] = parent.get(key) or {}
        parent = parent[key]
    parent[path[-1]] = value
    save_cluster(stack, cluster)
