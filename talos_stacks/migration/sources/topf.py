"""Find the nodes, files and secrets that topf reads for a topf.yaml. Malformed entries are topf's to report."""

import json
import os
import re
import shutil
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from itertools import chain
from pathlib import Path
from typing import Any

from talos_stacks.core.errors import CliError
from talos_stacks.findings import Finding, Location
from talos_stacks.migration.sources import Source
from talos_stacks.migration.sources.rendered import (
    images_near,
    machines_of_hosts,
    nodes_in,
    parse_yaml_map,
    run_renderer,
    schematics_near,
)
from talos_stacks.migration.sources.secrets import (
    Program,
    Secret,
    SourceFile,
    SourceSecrets,
    booleans_by_key,
    documents_in,
    is_setting,
    read_source,
    resolve_source,
    short_values_in_context,
)
from talos_stacks.migration.sources.talos_files import unused_files
from talos_stacks.migration.talos import NodeSpec, images_in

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


_ACTION = re.compile(r"\{\{.*?\}\}", re.DOTALL)
_TEMPLATE_COMMENT = re.compile(r"\{\{-? ?/\*.*?\*/ ?-?\}\}", re.DOTALL)
_YAML_COMMENT = re.compile(r"""^((?:[^"'\n]|"[^"\n]*"|'[^'\n]*')*?)(?<!\S)#.*""", re.MULTILINE)
_ENVIRONMENT = re.compile(r"""(?<![\w.$"/-])(?:expand)?env\b""")
_LITERAL_ENVIRONMENT = re.compile(r"""\b(?:expand)?env\s+["`]|[{(=]-?\s*["`][^"`]*["`]\s*\|\s*(?:expand)?env\b""")
_VARIABLE = re.compile(r"""["`${](\w+)""")
_MIN_CANDIDATE = 8
"""The length from which any variable may be the secret behind a computed name. Shorter ones would match by chance."""
_REFERENCE = re.compile(r"""(?<=["'])ref\+\w+://[^"'+\n]*|ref\+\w+://[^\s"'+,\]}]*""")
"""A vals reference. It ends with its YAML scalar, or at a plus sign."""


def read_template(path: Path, folder: Path, plaintext: Sequence[str]) -> SourceFile:
    """Read a template. Its vals references are ignored if ``plaintext`` matches its name. Raises CliError."""
    source = read_source(path, folder)
    text = _TEMPLATE_COMMENT.sub("", source.text)
    secrets = [*source.secrets, *_variables_in(text)]
    name = os.path.relpath(path, folder)
    if not any(fnmatchcase(name, pattern) for pattern in plaintext):
        references = json.dumps({"references": _references_in(text, name)})
        secrets += [(name, value) for _, value in resolve_source(references, path, folder, with_vals=True).secrets]
    return SourceFile(source.stored, source.text, tuple(secrets))


def _variables_in(text: str) -> Iterator[Secret]:
    for action in filter(_ENVIRONMENT.search, _ACTION.findall(text)):
        names = _VARIABLE.findall(action)
        is_computed = bool(_ENVIRONMENT.search(_LITERAL_ENVIRONMENT.sub("", action)))
        for name, value in os.environ.items():
            if (name in names or (is_computed and len(value) >= _MIN_CANDIDATE)) and not is_setting(value):
                yield name, value


def _references_in(text: str, name: str) -> list[str]:
    """Return a template's vals references. Raises CliError if one is known only after rendering."""
    text = _YAML_COMMENT.sub(r"\1", text)
    references: list[str] = _REFERENCE.findall(text)
    if any("{{" in reference for reference in references) or any("ref+" in action for action in _ACTION.findall(text)):
        raise CliError(
            f"{name} computes a vals reference, so the import cannot tell which value is secret;"
            f" move the reference to `data` in topf.yaml, or pass --plaintext {name} if you can commit its result"
        )
    return references


_TOPF = Program(
    "topf",
    "render the machine configs",
    "go install github.com/postfinance/topf/cmd/topf@latest",
    unset=("TOPF_SUBMIT_TO_FACTORY", "TOPF_CONFIRM"),
)
_ALL_NODES = ("--topfconfig=topf.yaml", "--nodes-filter=.*")
"""These flags override environment variables that could select another cluster, or only some of its nodes."""


def read_topf(folder: Path, declared: Sequence[NodeSpec], plaintext: Sequence[str]) -> Source:
    """Render the machine configs of the topf.yaml in a folder. Raises CliError."""
    project = read_project(folder)
    levels = {host: project.patch_files(host) for host in project.nodes}
    schematic_files = project.schematic_files()
    with SourceSecrets(project.secrets, plaintext).masked_errors():
        project.require_machine_secrets()
        paths = dict.fromkeys(chain(*levels.values(), schematic_files))
        sources = {path: _read_file(path, folder, plaintext) for path in paths}
    secrets = SourceSecrets(_secrets_in(project, sources.values()), plaintext)
    with secrets.masked_errors():
        texts = run_renderer(_TOPF, [*_ALL_NODES, "render", "--output"], folder, bundles=[project.bundle])
        hosts = {host: str(node.get("ip") or host) for host, node in project.nodes.items()}
        images = [*images_in([documents_in(sources[path].text) for path in schematic_files]), *images_near(folder)]
        machines = machines_of_hosts(texts, hosts, images, declared)
    patches = {path: sources[path].as_patch(path.name, level) for own in levels.values() for path, level in own.items()}
    schematics = tuple(schematics_near(folder))
    machines = [
        replace(machine, patches=(*(patches[path] for path in levels.get(machine.label, ())), *schematics))
        for machine in machines
    ]
    warnings = list(unused_files(folder, machines, [project.file, project.bundle, *sources]))
    if not project.config.get("talosVersion"):
        problem = "has no talosVersion, so topf rendered for the Talos version that it was built with"
        hint = "set it to the version that the nodes run, and import again"
        warnings.append(Finding(Location(str(project.file)), problem, hint))
    return Source(machines, secrets, warnings)


def _read_file(path: Path, folder: Path, plaintext: Sequence[str]) -> SourceFile:
    if path.suffix == ".tpl":
        return read_template(path, folder, plaintext)
    return read_source(path, folder, with_vals=True)


def _secrets_in(project: TopfProject, sources: Collection[SourceFile]) -> Iterator[Secret]:
    templates = [source.text for source in sources]
    yield from project.secrets
    yield from booleans_by_key(project.secrets, templates)
    yield from short_values_in_context(project.secrets, templates)
    for source in sources:
        yield from source.secrets
