"""Import from tools that render machine configs. The tool itself is run, so its rules need no reimplementation."""

import shutil
import subprocess
from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.import_.common import first_ipv4
from talos_stacks.cli.import_.talosctl import read_config_files
from talos_stacks.cli.texts import read_text_file
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.talos import Machine, NodeSpec, images_in, machines_per_file, node_name

_TIMEOUT_SECONDS = 120.0


def run_renderer(program: str, arguments: Iterable[str], folder: Path, install: str) -> dict[str, str]:
    """Run a tool that writes machine configs to the directory given as its last argument, and return the files.

    The directory is deleted afterwards, because the files contain secrets. Raises CliError with the tool's stderr.
    """
    executable = shutil.which(program)
    if not executable:
        raise CliError(f"{program} is needed to render the machine configs but is not on PATH; run `{install}`")
    with TemporaryDirectory(prefix="talos-stacks-") as out:
        result = _run([executable, *arguments, out], folder)
        if result.returncode:
            last_lines = [line for line in result.stderr.splitlines() if line.strip()][-5:]
            raise CliError("\n".join([f"{program} exited with code {result.returncode}", *last_lines]))
        return read_config_files(Path(out))


def _run(command: list[str], folder: Path) -> "subprocess.CompletedProcess[str]":
    """Run a program without input."""
    try:
        return subprocess.run(
            command,
            cwd=folder,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            text=True,
            timeout=_TIMEOUT_SECONDS,
            check=False,
        )
    except subprocess.TimeoutExpired:
        name = Path(command[0]).name
        raise CliError(f"{name} timed out and may be waiting for input; run it manually in {folder}") from None


def machines_from_config(
    texts: Mapping[str, str], config: Mapping[str, Any], name_key: str, address_key: str, declared: Iterable[NodeSpec]
) -> list[Machine]:
    """Return the machines in ``texts``, with the addresses and images from the tool's ``config``.

    ``name_key`` and ``address_key`` are the keys of a node in ``config``. The user's ``declared`` nodes win.
    """
    hosts = {str(node.get(name_key)): first_ipv4(node.get(address_key)) for node in config.get("nodes") or ()}
    by_node = {node_name(host): ip for host, ip in hosts.items()}
    by_node |= {node_name(node.name): node.address for node in declared if node.address}
    images = tuple(images_in(config))
    return [
        replace(machine, said_address=by_node.get(machine.name), images=images)
        for machine in machines_per_file(texts, hosts)
    ]


def read_yaml_map(path: Path) -> dict[str, Any]:
    """Return the map in a YAML file. Raises CliError."""
    try:
        documents = load(read_text_file(path))
    except ConfigError as error:
        raise CliError(f"{path}: {error}") from None
    if len(documents) != 1 or not isinstance(documents[0], dict):
        raise CliError(f"{path} must contain a single YAML map")
    return documents[0]
