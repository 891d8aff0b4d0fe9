"""Import from tools that render machine configs. The tool itself is run, so its rules need no reimplementation."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from ipaddress import IPv4Address
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from talos_stacks.core.errors import CliError
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.sources.attributes import first_ipv4
from talos_stacks.migration.sources.secrets import (
    Program,
    Secret,
    SourceSecrets,
    documents_in,
    is_encrypted,
    read_source,
)
from talos_stacks.migration.sources.talos_files import files_in, kind_of_file
from talos_stacks.migration.talos import Machine, NodeSpec, SourcePatch, images_in, machines_per_file, node_name
from talos_stacks.project.texts import read_text_file


def run_renderer(
    program: Program, arguments: Iterable[str], folder: Path, *, bundles: Sequence[Path]
) -> dict[str, str]:
    """Run a tool that writes machine configs to the directory given as its last argument, and return them by name.

    The directory is deleted afterwards, because the files contain secrets. Raises CliError with the tool's reasons,
    which are cleared of the machine secrets in the files ``bundles``.
    """
    with TemporaryDirectory(prefix="talos-stacks-") as out:
        try:
            program.run([*arguments, out], folder)
        except CliError as error:
            raise CliError(SourceSecrets(_machine_secrets(bundles, folder)).mask(str(error))) from None
        files = [file for file in sorted(Path(out).rglob("*")) if file.is_file() and file.name != "talosconfig"]
        if not files:
            raise CliError(f"{program.name} rendered no machine config in {folder}; add the cluster's nodes")
        return {str(file.relative_to(out)): read_text_file(file) for file in files}


def _machine_secrets(bundles: Sequence[Path], folder: Path) -> Iterator[Secret]:
    for bundle in bundles:
        with suppress(CliError):  # the tool's own error explains a file that cannot be decrypted
            documents = documents_in(read_source(bundle, folder, with_vals=True).text)
            yield from ((bundle.name, value) for _, value in leaves(documents) if isinstance(value, str))


def machines_of_hosts(
    texts: Mapping[str, str], hosts: Mapping[str, str], images: Sequence[Any], declared: Sequence[NodeSpec]
) -> list[Machine]:
    """Return the machines in the rendered ``texts``. Raises FindingsError.

    ``hosts`` has the comma-separated addresses of each of the tool's nodes. Its keys are labels for files and logs,
    which need not be hostnames. The user's ``declared`` nodes win.
    """
    machines = []
    for machine in machines_per_file(texts, hosts):
        addresses = [ip for part in hosts.get(machine.label, "").split(",") if (ip := first_ipv4(part))]
        for one in _per_address(replace(machine, images=tuple(images)), addresses):
            machines.append(with_declared(one, declared))
    return machines


def _per_address(machine: Machine, addresses: Sequence[IPv4Address]) -> list[Machine]:
    """Return a machine per address. talhelper sends a config without a name or an address to several machines."""
    if len(addresses) < 2 or machine.configuration.hostname or machine.addresses[1:]:
        return [replace(machine, said_address=next(iter(addresses), None))]
    return [
        replace(machine, source=f"{machine.source} ({ip})", said_address=ip, label=f"{machine.name}-{number}")
        for number, ip in enumerate(addresses, start=1)
    ]


def with_declared(machine: Machine, declared: Sequence[NodeSpec]) -> Machine:
    """Take the address of the declared node with the machine's name, or the name of the one with its address."""
    for node in declared:
        if node_name(node.name) in (machine.name, node_name(machine.label)):
            return replace(machine, said_address=node.address or machine.said_address)
    for node in declared:
        if node.address and node.address == machine.address and not machine.configuration.hostname:
            return replace(machine, said_name=node.name)
    return machine


def images_near(folder: Path) -> Iterator[dict[str, Any]]:
    """Yield the schematics in a project's YAML files. Projects often keep the file behind a schematic ID there."""
    for _, text in files_in(folder):
        if "customization:" in text or "overlay:" in text:
            yield from images_in(documents_in(text))


def schematics_near(folder: Path) -> Iterator[SourcePatch]:
    """Yield a project's schematic files, which lend their comments to the stack's images."""
    for _, text in files_in(folder):
        if kind_of_file(text) == "schematic" and not is_encrypted(text):
            yield SourcePatch("", text, "all")


def parse_yaml_map(text: str, path: Path) -> dict[str, Any]:
    """Return the map in the text of a YAML file. Raises CliError."""
    try:
        documents = load(text)
    except ConfigError as error:
        raise CliError(f"{path}: {error}") from None
    if len(documents) != 1 or not isinstance(documents[0], dict):
        raise CliError(f"{path} must contain a single YAML map")
    return documents[0]


def nodes_in(config: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the nodes in a tool's config. Malformed entries are the tool's to report."""
    nodes = config.get("nodes")
    return [node for node in nodes if isinstance(node, dict)] if isinstance(nodes, list) else []
