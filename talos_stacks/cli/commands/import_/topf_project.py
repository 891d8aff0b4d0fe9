"""Find the nodes and the files that topf reads for a topf.yaml. Malformed entries are topf's to report."""

import re
import shutil
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from talos_stacks.cli.commands.import_.encrypted import documents_in, read_source, resolve_source
from talos_stacks.cli.commands.import_.programs import Program
from talos_stacks.cli.commands.import_.rendered import nodes_in, parse_yaml_map
from talos_stacks.cli.commands.import_.source_secrets import Secret, SourceSecrets
from talos_stacks.core.errors import CliError

_PATCH_NAME = re.compile(r"\.ya?ml")
_SYNTAX = re.compile(
    r"topf\.yaml:(nodes\.\d+\.)?(role|classes\.\d+|platform|patchesDir|secretsPath|secretsProvider|nodesProvider)"
)
"""The keys of topf.yaml that steer topf. They hide nothing, even if the whole file is encrypted."""


@dataclass(frozen=True, repr=False)
class TopfProject:
    """A decrypted topf.yaml, all of its nodes by host, and the protected values of both."""

    file: Path
    config: Mapping[str, Any]
    nodes: Mapping[str, Mapping[str, Any]]
    secrets: tuple[Secret, ...]

    @property
    def bundle(self) -> Path:
        """The file with the machine secrets, unless a program provides them."""
        return self.file.parent / str(self.config.get("secretsPath") or "secrets.yaml")

    def patch_files(self, host: str) -> dict[Path, str]:
        """Return the level of each of a node's patch files, in the order in which topf applies them."""
        node = self.nodes[host]
        classes = node["classes"] if isinstance(node.get("classes"), list) else []
        levels = {
            "all": "all",
            str(node.get("role")): "role",
            **{f"class/{name}": "group" for name in classes},
            f"node/{host}": "node",
        }
        root = self.file.parent / str(self.config.get("patchesDir") or "")
        return {file: level for folder, level in levels.items() for file in _patches_below(root / folder)}

    def schematic_files(self) -> list[Path]:
        """Return the files that the nodes take their schematics from, which may be outside the project."""
        names = (str(node.get("schematicId") or self.config.get("schematicId")) for node in self.nodes.values())
        return [self.file.parent / name[1:] for name in dict.fromkeys(names) if name.startswith("@")]

    def require_machine_secrets(self) -> None:
        """Raise CliError if there are none. topf would prompt forever, or else generate and store new ones."""
        if self.config.get("secretsProvider"):
            if not _ask_provider(self.file, self.config, "secretsProvider", "secrets", "get"):
                raise CliError(f"{self.file}: secretsProvider printed nothing; give it the cluster's machine secrets")
        elif not self.bundle.exists():
            raise CliError(f"{self.bundle} is missing; put the cluster's machine secrets there")
        elif self.bundle.is_file() and not self.bundle.stat().st_size:
            raise CliError(f"{self.bundle} is empty; put the cluster's machine secrets there")


def read_project(folder: Path) -> TopfProject:
    """Read the topf.yaml in a folder, and add the nodes that its provider prints. Raises CliError."""
    file = folder / "topf.yaml"
    if not file.is_file():
        raise CliError(f"{file} is missing; pass the directory that contains it")
    source = read_source(file, folder, with_vals=True)
    config = parse_yaml_map(source.text, file)
    nodes = nodes_in(config)
    secrets = [(name, value) for name, value in source.secrets if not _SYNTAX.fullmatch(name)]
    if config.get("nodesProvider"):
        with SourceSecrets(secrets).masked_errors():
            output = _ask_provider(file, config, "nodesProvider", "nodes")
            provided = resolve_source(output, folder / "nodesProvider", folder, with_vals=True)
        nodes += nodes_in({"nodes": next(iter(documents_in(provided.text)), None)})
        secrets += provided.secrets
    by_host = {str(node.get("host")): node for node in nodes}
    if len(by_host) < len(nodes):  # topf would overwrite the first node's rendered config
        raise CliError(f"{file}: two nodes have the same host; give each node its own")
    return TopfProject(file=file, config=config, nodes=by_host, secrets=tuple(secrets))


def _ask_provider(file: Path, config: Mapping[str, Any], key: str, *arguments: str) -> str:
    """Run the program that a key of topf.yaml names, as topf does, and return its output. Raises CliError."""
    name = str(config[key])
    command = str(file.parent.absolute() / name) if "/" in name else name
    if not shutil.which(command):
        raise CliError(f"{file}: {key}: {name} is not an executable; install it, or correct the path")
    program = Program(command, purpose="", install="", prints_secrets=True)
    return program.run([*arguments, str(config.get("clusterName"))], file.parent)


def _patches_below(folder: Path) -> Iterator[Path]:
    """Yield patch files by name, with each subfolder in its place. For a symlink, its target's extension counts."""
    for path in sorted(folder.iterdir()) if folder.is_dir() else ():
        if path.is_dir():
            yield from _patches_below(path)
        elif path.is_file() and _PATCH_NAME.search(path.resolve().name):
            yield path
