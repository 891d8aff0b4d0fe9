"""`talos-stacks import topf`: import from a directory with a topf.yaml."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import chain
from pathlib import Path

import click

from talos_stacks.cli.commands.import_.common import EXIT_CODES, ImportOptions, import_machines, import_options
from talos_stacks.cli.decorators import PATH, command
from talos_stacks.findings import Finding, Location
from talos_stacks.migration.sources.rendered import images_near, machines_of_hosts, run_renderer, schematics_near
from talos_stacks.migration.sources.secrets import (
    Program,
    Secret,
    SourceFile,
    SourceSecrets,
    booleans_by_key,
    documents_in,
    read_source,
    short_values_in_context,
)
from talos_stacks.migration.sources.talos_files import unused_files
from talos_stacks.migration.sources.topf import TopfProject, read_project, read_template
from talos_stacks.migration.talos import images_in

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
    unset=("TOPF_SUBMIT_TO_FACTORY", "TOPF_CONFIRM"),
)
_ALL_NODES = ("--topfconfig=topf.yaml", "--nodes-filter=.*")
"""These flags override environment variables that could select another cluster, or only some of its nodes."""


@command("topf", short_help="import from a topf.yaml", help=_ABOUT, epilog=_EPILOG, options=ImportOptions)
@click.argument("folder", type=PATH, metavar="DIR", help="the directory with topf.yaml")
@import_options()
def run(options: ImportOptions, folder: Path) -> int:
    """Render the machine configs and create the stack."""
    project = read_project(folder)
    levels = {host: project.patch_files(host) for host in project.nodes}
    schematic_files = project.schematic_files()
    with SourceSecrets(project.secrets, options.plaintext).masked_errors():
        project.require_machine_secrets()
        paths = dict.fromkeys(chain(*levels.values(), schematic_files))
        sources = {path: _read_file(path, folder, options.plaintext) for path in paths}
    secrets = SourceSecrets(_secrets_in(project, sources.values()), options.plaintext)
    with secrets.masked_errors():
        texts = run_renderer(_TOPF, [*_ALL_NODES, "render", "--output"], folder, bundles=[project.bundle])
        hosts = {host: str(node.get("ip") or host) for host, node in project.nodes.items()}
        images = [*images_in([documents_in(sources[path].text) for path in schematic_files]), *images_near(folder)]
        machines = machines_of_hosts(texts, hosts, images, options.declared)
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
    return import_machines(options, machines, secrets, warnings)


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
