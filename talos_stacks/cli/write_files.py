"""Puts the files of a stack where a person wants them, without taking anything from there."""

import os
from collections.abc import Container, Mapping
from pathlib import Path
from typing import Any

from talos_stacks.cli.errors import CliError
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load
from talos_stacks.topology import stackfile
from talos_stacks.topology.schema import CLUSTER_KEY
from talos_stacks.topology.stackfile import StackFileError


def write(name: str, files: Mapping[str, str], folder: Path, *, force: bool) -> None:
    """Write all files of the stack `name`, its stack file last: it is there only with its patches.

    A stack file with the same cluster stays as it is, because the engine writes into it too. With `force`, files that
    differ are replaced, but for a stack file that has more in it. Raises CliError before anything is written.
    """
    stack = f"Pulumi.{name}.yaml"
    if stack in files and _has_cluster(folder / stack, files[stack]):
        files = {file: text for file, text in files.items() if file != stack}
    if force and stack in files and _differs(folder / stack, files[stack]) and (others := _others(name, folder)):
        message = f"nothing was written: {stack} has more than the cluster, which would be lost: {others}"
        raise CliError(f"{message}; write to another folder, and take over what differs")
    put({file: files[file] for file in sorted(files, key=stack.__eq__)}, folder, force=force)


def put(files: Mapping[str, str], folder: Path, *, force: bool, private: Container[str] = ()) -> None:
    """Write files in their order, those in `private` for this user alone; raises CliError before anything is written.

    Files that differ are replaced only with `force`.
    """
    differing = [str(folder / file) for file, text in files.items() if _differs(folder / file, text)]
    if differing and not force:
        raise CliError("\n".join(["nothing was written: these files differ; replace them with --force", *differing]))
    for file, text in files.items():
        path = folder / file
        path.parent.mkdir(parents=True, exist_ok=True)
        beside = path.with_name(f".{path.name}.new")
        beside.unlink(missing_ok=True)  # a new file, so that neither its rights nor a link of before counts
        descriptor = os.open(beside, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600 if file in private else 0o666)
        with os.fdopen(descriptor, "w", encoding="utf-8", newline="\n") as opened:
            opened.write(text)
        beside.replace(path)


def _has_cluster(path: Path, text: str) -> bool:
    """Whether a stack file is there with the cluster of another text."""
    return path.exists() and _cluster(path.read_text(encoding="utf-8")) == _cluster(text)


def _cluster(text: str) -> Any:
    """Return the cluster in the text of a stack file; None without one."""
    try:
        return load(text)[0]["config"][CLUSTER_KEY]
    except (ConfigError, LookupError, TypeError):
        return None


def _differs(path: Path, text: str) -> bool:
    return path.exists() and path.read_text(encoding="utf-8") != text


def _others(name: str, folder: Path) -> str:
    """Return what a stack file has beside the cluster, such as the secrets of the stack."""
    try:
        found = stackfile.read(name, folder)
    except StackFileError:
        return "it cannot be read"
    return ", ".join(sorted(({*found.config} - {"cluster"}) | ({*found.top} - {"config"})))
