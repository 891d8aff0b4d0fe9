"""Clusters that another program renders: it is asked for what it would apply, so that its rules are its own."""

import shutil
import subprocess
from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.import_.common import address
from talos_stacks.cli.import_.talosctl import texts_in
from talos_stacks.cli.texts import text_in
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.talos import Machine, Said, images_in, machine_each, node_name

_LONGEST = 120.0  # seconds


def rendered(program: str, arguments: Iterable[str], folder: Path, install: str) -> dict[str, str]:
    """Run a program that writes machine configurations into the folder that is its last argument; return the files.

    Raises CliError with what it says where it fails. Its files, which hold secrets, are gone afterwards.
    """
    found = shutil.which(program)
    if not found:
        raise CliError(f"{program} is not on PATH, and renders the configurations: `{install}`")
    with TemporaryDirectory(prefix="talos-stacks-") as out:
        ended = _ended([found, *arguments, out], folder)
        if ended.returncode:
            said = [line for line in ended.stderr.splitlines() if line.strip()][-5:]
            raise CliError("\n".join([f"{program} ended with {ended.returncode}", *said]))
        return texts_in(Path(out))


def _ended(command: list[str], folder: Path) -> "subprocess.CompletedProcess[str]":
    """Run a program that nobody answers."""
    try:
        return subprocess.run(
            command,
            cwd=folder,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            text=True,
            timeout=_LONGEST,
            check=False,
        )
    except subprocess.TimeoutExpired:
        name = Path(command[0]).name
        raise CliError(f"{name} does not end: run it by hand in {folder}, it may ask for something") from None


def completed(
    texts: Mapping[str, str], given: Mapping[str, Any], name: str, where: str, said: Iterable[Said]
) -> list[Machine]:
    """Return the machines, with what is ``given`` of them: ``name`` and ``where`` are keys of a node there.

    What a person has ``said`` counts more.
    """
    places = {str(each.get(name)): address(each.get(where)) for each in given.get("nodes") or ()}
    by_node = {node_name(host): each for host, each in places.items()}
    by_node |= {node_name(each.name): each.address for each in said if each.address}
    known = tuple(images_in(given))
    return [replace(each, said_address=by_node.get(each.name), images=known) for each in machine_each(texts, places)]


def read(path: Path) -> dict[str, Any]:
    """Return the map that a YAML file holds; raises CliError."""
    try:
        found = load(text_in(path))
    except ConfigError as error:
        raise CliError(f"{path}: {error}") from None
    if len(found) != 1 or not isinstance(found[0], dict):
        raise CliError(f"{path} holds no map")
    return found[0]
