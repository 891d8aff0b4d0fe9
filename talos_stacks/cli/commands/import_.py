"""`talos-stacks import`: create a stack from an existing Talos cluster."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any
lazy from ipaddress import IPv4Address

import click

from talos_stacks.cli.decorators import (
    PATH,
    Command,
    Decorator,
    Run,
    combine,
    command,
    new_stack_option,
    output_option,
    talosconfig_option,
)
from talos_stacks.cli.options import Options, resolve_project
from talos_stacks.cli.usage import Group
from talos_stacks.machinery.releases.versions import Version, parse_tag
lazy from talos_stacks.cli.output.reports import counted, finding_json, print_written
lazy from talos_stacks.core.console.terminal import colorize, print_json, print_lines
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.engine.cluster import running_configs
lazy from talos_stacks.engine.cluster.context import run_async
lazy from talos_stacks.engine.configs.compare import NodeDifference
lazy from talos_stacks.engine.workspace.importing import StackImport, plan_import
lazy from talos_stacks.migration.sources import Source
lazy from talos_stacks.migration.sources.cluster import read_machines
lazy from talos_stacks.migration.sources.states import read_pulumi, read_tofu
lazy from talos_stacks.migration.sources.talhelper import read_talhelper
lazy from talos_stacks.migration.sources.talosctl import read_talosctl
lazy from talos_stacks.migration.sources.topf import read_topf
lazy from talos_stacks.migration.talos import ImportedCluster, NodeSpec
lazy from talos_stacks.migration.talos.machine import IPV4_HINT
lazy from talos_stacks.project import is_project
lazy from talos_stacks.topology.settings import MACHINE_SECRETS_KEY

_EXIT_CODES = """exit codes:
  0  the stack renders the machine configs that the nodes have, and passes `check`
  1  error; see stderr
  2  there are differences, or blanks to fill in"""


type _Nodes = Sequence[NodeSpec]  # A dataclass evaluates its annotations, which would resolve the lazy import.


@dataclass(frozen=True, kw_only=True)
class ImportOptions(Options):
    """The options of every import."""

    plaintext: Sequence[str] = ()
    out: Path | None = None
    force: bool = False
    control_planes: _Nodes = ()
    workers: _Nodes = ()
    talos_version: Version | None = None

    @property
    def declared(self) -> Sequence[NodeSpec]:
        return (*self.control_planes, *self.workers)


def _node_option(option: str, name: str, machine_type: str) -> Decorator:
    return click.option(
        option,
        name,
        type=lambda text: _parse_node(machine_type, text),
        multiple=True,
        metavar="NAME=ADDRESS",
        help=f"a {machine_type} node whose name or address is not in the input; repeatable",
    )


def _import_options(*, with_machines: bool = True) -> Decorator:
    """Add the shared options. ``with_machines`` adds those for nodes that the input does not fully describe."""
    machine_options = (
        _node_option("--control-plane", "control_planes", "controlplane"),
        _node_option("--worker", "workers", "worker"),
        click.option(
            "--talos-version",
            type=_parse_version,
            metavar="VERSION",
            help="the version that the nodes run, if their configs have no installer or an outdated one",
        ),
    )
    return combine(
        new_stack_option,
        *(machine_options if with_machines else ()),
        click.option(
            "--plaintext",
            multiple=True,
            metavar="NAME",
            help="write this secret, variable or encrypted value in plaintext; the last two accept *; repeatable",
        ),
        click.option("--out", type=PATH, metavar="DIR", help="the project to write to (default: write nothing)"),
        click.option("--force", is_flag=True, help="overwrite existing files that differ"),
        output_option(),
    )


def _subcommand(name: str, summary: str, about: str, examples: str) -> Callable[[Run], Command]:
    return command(name, short_help=summary, help=about, epilog=f"{examples}\n\n{_EXIT_CODES}", options=ImportOptions)


def import_source(options: ImportOptions, source: Source) -> int:
    """Create a stack from the machines, write it, and report how it differs from them, without any secret."""
    # The patches of the project that gets the stack apply to it too.
    project = options.out if options.out is not None and is_project(options.out) else resolve_project(options)
    result = plan_import(source, options.stack, project, options.plaintext, options.talos_version)
    if options.out is not None:
        result.write(options.out, force=options.force)
    if options.output == "json":
        print_json(_to_json(result), data_keys=("files",))
    else:
        print_lines(map(result.secrets.mask, _format_report(result.imported, result.differences)))
    if options.out is not None:
        print_written(options.stack, result.imported.files, options.out)
    return 2 if result.differences or result.imported.blanks else 0


def _parse_node(machine_type: str, text: str) -> NodeSpec:
    name, _, address = text.partition("=")
    return NodeSpec(name, machine_type, _parse_address(address, text, "cp-01=10.0.0.11") if address else None)


def _parse_address(address: str, argument: str = "", example: str = "10.0.0.11") -> IPv4Address:
    try:
        return IPv4Address(address)
    except ValueError:
        if address.count(":") > 1:
            raise ValueError(f"{address} is an IPv6 address; {IPV4_HINT}") from None
        raise ValueError(f"{argument or address!r} has no valid address; use the form {example}") from None


def _parse_version(text: str) -> Version:
    if not (version := parse_tag(f"v{text.removeprefix('v')}")):
        raise ValueError(f"{text!r} is not a version; use the form v1.13.9")
    return version


def _format_report(imported: ImportedCluster, differences: Sequence[NodeDifference]) -> Iterator[str]:
    moves = [f"{name}: {', '.join(files)}" for name, files in imported.moved_patches.items()]
    yield from counted("patch files whose settings are under another name", "yellow", moves)
    yield from counted("waived, because the cluster already runs this way", "yellow", imported.waived)
    yield from counted("warnings", "yellow", imported.warnings)
    for description in dict.fromkeys(blank.description for blank in imported.blanks.values()):
        paths = (path for path, blank in imported.blanks.items() if blank.description == description)
        yield f"{colorize('to be filled in', 'yellow')}: {', '.join(paths)}"
        yield f"  {description}"
    for diff in differences:
        yield from diff.lines()
    if not differences:
        yield colorize("the stack renders the machine configs that the nodes have", "green")


def _to_json(result: StackImport) -> dict[str, Any]:
    imported, secrets = result.imported, result.secrets
    return {
        "stack": result.stack,
        "files": dict(imported.files),
        "movedPatches": secrets.mask_json(
            [{"name": name, "files": files} for name, files in imported.moved_patches.items()]
        ),
        "secrets": [MACHINE_SECRETS_KEY, *imported.secrets],
        "waived": secrets.mask_json([finding_json(finding) for finding in imported.waived]),
        "warnings": secrets.mask_json([finding_json(finding) for finding in imported.warnings]),
        "blanks": list(imported.blanks),
        "differences": secrets.mask_json([diff.to_json() for diff in result.differences]),
    }


_CLUSTER_ABOUT = """Get the list of nodes from a control plane, then read each node's machine config, system disk,
Talos version and schematic. This needs a talosconfig with the role os:admin, because machine configs contain
secrets."""
_CLUSTER_EXAMPLES = """examples:
  talos-stacks import cluster 10.0.0.11 --talosconfig talosconfig --stack prod
  talos-stacks import cluster 10.0.0.11 --talosconfig talosconfig --stack prod --out ."""


@_subcommand("cluster", "import from the running nodes", _CLUSTER_ABOUT, _CLUSTER_EXAMPLES)
@click.argument("endpoint", type=_parse_address, metavar="ADDRESS", help="the address of a control plane")
@talosconfig_option
@_import_options(with_machines=False)
def import_cluster(options: ImportOptions, endpoint: IPv4Address) -> int:
    if options.talosconfig is None:
        raise CliError("the cluster's talosconfig is required; pass --talosconfig FILE")
    credentials = running_configs.read_talosconfig(options.talosconfig)
    return import_source(options, Source(run_async(lambda: read_machines(endpoint, credentials))))


_TALOSCTL_ABOUT = """Create a stack from a directory of machine configs, including its subdirectories. The report
names each Talos file that is not used.

A config or a patch belongs to one node if it sets a hostname or a static address, or has the node's name. Any other
config, such as controlplane.yaml or worker.yaml from `talosctl gen config`, applies to all nodes of its type.

If the files do not name every node and its address, add them with --control-plane and --worker."""
_TALOSCTL_EXAMPLES = """examples:
  talos-stacks import talosctl clusterconfig/ --stack prod --out .
  talos-stacks import talosctl configs/ --stack prod --control-plane cp-01=10.0.0.11 --worker worker-01=10.0.0.21"""


@_subcommand("talosctl", "import from machine config files", _TALOSCTL_ABOUT, _TALOSCTL_EXAMPLES)
@click.argument("folder", type=PATH, metavar="DIR", help="the directory with the machine configs")
@click.option(
    "--patches",
    "patch_folders",
    type=PATH,
    multiple=True,
    metavar="DIR",
    help="the patches that the configs were generated with, to keep their file names and comments; repeatable"
    " (default: those below the configs' directory, and in patches/ next to it)",
)
@_import_options()
def import_talosctl(options: ImportOptions, folder: Path, patch_folders: Sequence[Path]) -> int:
    return import_source(options, read_talosctl(folder, patch_folders, options.declared, options.plaintext))


_TALHELPER_ABOUT = """Run talhelper to render the machine configs of a talconfig.yaml, with the secrets and variables
next to it, and create a stack from them. Values from SOPS files become secrets of the stack. So do other
variables, unless they hold a setting such as a version, a name or an address."""
_TALHELPER_EXAMPLES = """examples:
  talos-stacks import talhelper talconfig.yaml --stack prod
  talos-stacks import talhelper ../home-ops/talos/talconfig.yaml --stack prod --out ."""


@_subcommand("talhelper", "import from a talconfig.yaml", _TALHELPER_ABOUT, _TALHELPER_EXAMPLES)
@click.argument("file", type=PATH, help="the path of talconfig.yaml")
@_import_options()
def import_talhelper(options: ImportOptions, file: Path) -> int:
    return import_source(options, read_talhelper(file, options.declared, options.plaintext))


_TOPF_ABOUT = """Run topf to render the machine configs of a directory with a topf.yaml, and create a stack from them.
Values from SOPS files, vals references and the environment become secrets of the stack."""
_TOPF_EXAMPLES = """examples:
  talos-stacks import topf clusters/prod --stack prod
  talos-stacks import topf . --stack prod --out ../talos-stacks"""


@_subcommand("topf", "import from a topf.yaml", _TOPF_ABOUT, _TOPF_EXAMPLES)
@click.argument("folder", type=PATH, metavar="DIR", help="the directory with topf.yaml")
@_import_options()
def import_topf(options: ImportOptions, folder: Path) -> int:
    return import_source(options, read_topf(folder, options.declared, options.plaintext))


_TOFU_ABOUT = """Read an OpenTofu or Terraform state, as `tofu state pull` prints it from any backend. Each
talos_machine or talos_machine_configuration_apply resource in it becomes a node.

With --adopt, the stack also takes over the OpenStack, Proxmox VE or Scaleway VMs in the state, by their
ids. Other resources are not imported."""
_TOFU_EXAMPLES = """examples:
  tofu state pull | talos-stacks import tofu - --stack prod
  tofu state pull | talos-stacks import tofu - --stack prod --out .
  talos-stacks import tofu terraform.tfstate --stack prod --out . --adopt"""

_state_options = combine(
    click.argument("file", help="the state file, or - for standard input"),
    click.option("--adopt", is_flag=True, help="also manage the existing VMs in the new stack"),
)


@_subcommand("tofu", "import from an OpenTofu or Terraform state", _TOFU_ABOUT, _TOFU_EXAMPLES)
@_state_options
@_import_options()
def import_tofu(options: ImportOptions, file: str, adopt: bool) -> int:
    return import_source(options, read_tofu(file, options.stack, options.declared, adopt=adopt))


_PULUMI_ABOUT = """Read the state of a Pulumi program that uses the Talos provider, as
`pulumi stack export --show-secrets` prints it. Each ConfigurationApply resource in it becomes a node. Use a pipe, so
that no file with the secrets remains.

With --adopt, the stack also takes over the OpenStack, Proxmox VE or Scaleway VMs in the state, by their
ids. Other resources are not imported."""
_PULUMI_EXAMPLES = """examples:
  pulumi stack export --show-secrets --cwd ../old | talos-stacks import pulumi - --stack prod
  pulumi stack export --show-secrets --cwd ../old | talos-stacks import pulumi - --stack prod --out . --adopt"""


@_subcommand("pulumi", "import from the state of a Pulumi program", _PULUMI_ABOUT, _PULUMI_EXAMPLES)
@_state_options
@_import_options()
def import_pulumi(options: ImportOptions, file: str, adopt: bool) -> int:
    return import_source(options, read_pulumi(file, options.stack, options.declared, options.plaintext, adopt=adopt))


_ABOUT = """Create a stack from an existing Talos cluster. No node is changed, and nothing is written without --out.

The stack has a stack file, patches for the settings that have no key in it, and encrypted secrets. The new stack is
then rendered and compared with the nodes' machine configs, and every difference is listed."""
_EPILOG = f"""examples:
  talos-stacks import cluster 10.0.0.11 --talosconfig talosconfig --stack prod --out .
  talos-stacks import talosctl configs/ --stack prod --out .
  talos-stacks import talhelper talconfig.yaml --stack prod --out .
  talos-stacks import topf . --stack prod --out ../talos-stacks
  tofu state pull | talos-stacks import tofu - --stack prod --out .
  pulumi stack export --show-secrets --cwd ../old | talos-stacks import pulumi - --stack prod --out .
  talos-stacks import cluster --help

{_EXIT_CODES}"""


group = Group(
    "import",
    commands=[import_cluster, import_talosctl, import_talhelper, import_topf, import_tofu, import_pulumi],
    help=_ABOUT,
    epilog=_EPILOG,
)
