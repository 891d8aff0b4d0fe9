"""`talos-stacks import topf`: import from a directory with a topf.yaml."""

import argparse
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from talos_stacks.cli.commands.import_.common import EXIT_CODES, add_import_options, import_machines
from talos_stacks.cli.commands.import_.encrypted import SourceFile, documents_in, read_source
from talos_stacks.cli.commands.import_.programs import Program
from talos_stacks.cli.commands.import_.rendered import (
    add_plaintext_option,
    images_near,
    machines_of_hosts,
    nodes_in,
    parse_yaml_map,
    run_renderer,
    schematics_near,
)
from talos_stacks.cli.commands.import_.source_secrets import (
    Secret,
    SourceSecrets,
    booleans_by_key,
    is_setting,
    short_values_in_context,
)
from talos_stacks.cli.commands.import_.talos_files import unused_files
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import Parsers, add_command
from talos_stacks.migration.talos import Machine, SourcePatch, images_in

_ABOUT = """Run topf to render the machine configs of a directory with a topf.yaml, and create a stack from them.
Values from SOPS files, vals references and the environment become secrets of the stack."""
_EPILOG = f"""examples:
  talos-stacks import topf clusters/prod --stack prod
  talos-stacks import topf . --stack prod --out ../talos-stacks

{EXIT_CODES}"""
_TOPF = Program(
    "topf",
    "render the machine configs",
    "go install github.com/postfinance/topf/cmd/topf@latest",
    unset=("TOPF_SUBMIT_TO_FACTORY",),
)
_ALL_NODES = ("--topfconfig=topf.yaml", "--nodes-filter=.*")
"""These flags override environment variables that could select another cluster, or only some of its nodes."""
_PATCH_FOLDERS = {"all": "all", "control-plane": "role", "worker": "role", "node": "node"}
"""The level of the patches in each folder."""
_PATCH_NAME = re.compile(r"\.ya?ml")
_ENVIRONMENT_ACTION = re.compile(r"\{\{(?:(?!\}\}).)*?\b(?:expand)?env\b.*?\}\}", re.DOTALL)
"""A template action that reads the environment."""
_VARIABLE = re.compile(r"""["`${](\w+)""")
_SYNTAX = re.compile(r"topf\.yaml:(nodes\.\d+\.)?(role|platform|patchesDir|secretsPath|secretsProvider|nodesProvider)")
"""The keys of topf.yaml that steer topf. They hide nothing, even if the whole file is encrypted."""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(parsers, "topf", run, summary="import from a topf.yaml", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("folder", type=Path, metavar="DIR", help="the directory with topf.yaml")
    add_import_options(parser)
    add_plaintext_option(parser)


def run(options: argparse.Namespace) -> int:
    """Render the machine configs and create the stack."""
    folder, file = options.folder, options.folder / "topf.yaml"
    if not file.is_file():
        raise CliError(f"{file} is missing; pass the directory that contains it")
    source = read_source(file, folder, with_vals=True)
    config = parse_yaml_map(source.text, file)
    bundle = folder / str(config.get("secretsPath") or "secrets.yaml")
    if not config.get("secretsProvider") and not bundle.exists():  # topf would keep prompting to generate new ones
        raise CliError(f"{bundle} is missing; put the cluster's machine secrets there")
    values = [(name, value) for name, value in source.secrets if not _SYNTAX.fullmatch(name)]
    root = folder / str(config.get("patchesDir") or "")
    sources = {  # topf resolves no vals references in templates
        path.relative_to(root): read_source(path, folder, with_vals=path.suffix != ".tpl")
        for path in _patch_files(root)
    }
    templates = [source.text for source in sources.values()]
    values += [*booleans_by_key(values, templates), *short_values_in_context(values, templates)]
    secrets = SourceSecrets([*values, *_patch_secrets(sources.values())], options.plaintext)
    with secrets.masked_errors():
        texts = run_renderer(_TOPF, [*_ALL_NODES, "render", "--output"], folder, bundles=[bundle])
        hosts = {str(node.get("host")): str(node.get("ip") or node.get("host")) for node in nodes_in(config)}
        images = [*_named_images(config, folder), *images_near(folder)]
        machines = machines_of_hosts(texts, hosts, images, options.declared)
    patches = {path: source.as_patch(path.name, _PATCH_FOLDERS[path.parts[0]]) for path, source in sources.items()}
    schematics = tuple(schematics_near(folder))
    machines = [_with_patches(machine, patches, schematics) for machine in machines]
    applied = (root / path for path, patch in patches.items() if any(patch in one.patches for one in machines))
    return import_machines(options, machines, secrets, unused_files(folder, machines, [file, bundle, *applied]))


def _with_patches(machine: Machine, patches: Mapping[Path, SourcePatch], schematics: Iterable[SourcePatch]) -> Machine:
    folders = ("all", "control-plane" if machine.is_control_plane else "worker", f"node/{machine.label}")
    own = (patch for path, patch in patches.items() if any(map(path.is_relative_to, folders)))
    return replace(machine, patches=(*own, *schematics))


def _patch_secrets(sources: Iterable[SourceFile]) -> Iterator[Secret]:
    """Yield the secrets that the patches use."""
    for source in sources:
        yield from source.secrets
        for action in _ENVIRONMENT_ACTION.findall(source.text):
            names = (name for name in _VARIABLE.findall(action) if name in os.environ)
            yield from ((name, os.environ[name]) for name in names if not is_setting(os.environ[name]))


def _patch_files(root: Path) -> Iterator[Path]:
    for level in _PATCH_FOLDERS if root.is_dir() else ():
        for parent, _, names in sorted(os.walk(root / level, followlinks=True)):
            yield from (Path(parent, name) for name in sorted(names) if _PATCH_NAME.search(name))


def _named_images(config: Mapping[str, Any], folder: Path) -> Iterator[dict[str, Any]]:
    """Yield the schematics in the files that the cluster and its nodes name, which may be outside the project."""
    for scope in (config, *nodes_in(config)):
        file = str(scope.get("schematicId") or "")
        if file.startswith("@"):
            yield from images_in(documents_in(read_source(folder / file[1:], folder).text))
