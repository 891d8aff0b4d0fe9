"""The options, file output and report that all `import` subcommands share."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

import click

from talos_stacks.cli.commands.import_.final_check import check_before_writing, check_kept_stack_file, stack_secrets
from talos_stacks.cli.commands.kubeadm.options import finding_json, new_stack_option
from talos_stacks.cli.decorators import PATH, Decorator, combine, output_option
from talos_stacks.cli.options import Options, resolve_project
from talos_stacks.core.console.terminal import colorize, print_json, print_progress, print_result
from talos_stacks.engine import backend
from talos_stacks.engine.configs.compare import NodeDifference, running_and_rendered
from talos_stacks.engine.configs.rendered_configs import PreparedStack
from talos_stacks.engine.stack_file import StackFile, read
from talos_stacks.engine.workspace.editing import write_stack_files
from talos_stacks.findings import Finding, format_path, plural
from talos_stacks.machineconfig.diff import compare
from talos_stacks.machineconfig.placeholder import machine_secrets
from talos_stacks.machinery.releases.versions import Version, parse_tag
from talos_stacks.migration.sources.secrets import SourceSecrets
from talos_stacks.migration.talos import DISKS, ImportedCluster, Machine, NodeSpec, import_cluster
from talos_stacks.project import StackRef, is_project, stack_names
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY

_EXIT_FINDINGS = 2
EXIT_CODES = """exit codes:
  0  the stack renders the machine configs that the nodes have, and passes `check`
  1  error; see stderr
  2  there are differences, or blanks to fill in"""


@dataclass(frozen=True, kw_only=True)
class ImportOptions(Options):
    """The options of every import."""

    plaintext: Sequence[str] = ()
    out: Path | None = None
    force: bool = False
    control_planes: Sequence[NodeSpec] = ()
    workers: Sequence[NodeSpec] = ()
    talos_version: Version | None = None

    @property
    def declared(self) -> Sequence[NodeSpec]:
        """The nodes that --control-plane and --worker describe."""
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


def import_options(*, with_machines: bool = True) -> Decorator:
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


def import_machines(
    options: ImportOptions,
    machines: Sequence[Machine],
    secrets: SourceSecrets | None = None,
    unused: Iterable[Finding] = (),
) -> int:
    """Create a stack from the machines, write it, and report how it differs from them.

    None of the ``secrets`` is written or printed in plaintext. ``unused`` names the files that are not imported.
    """
    if version := options.talos_version:
        machines = [replace(machine, running_talos=version, running_tag="") for machine in machines]
    secrets = (secrets or SourceSecrets()).without_versions(machines)
    # The patches of the project that gets the stack apply to it too.
    project = options.out if options.out is not None and is_project(options.out) else resolve_project(options)
    with secrets.masked_errors():
        imported = import_cluster(machines, options.stack, project / "patches", secrets.values, options.plaintext)
        differences = [diff for diff in _differences(options.stack, imported, machines) if diff.differs]
    secrets.reject_exposed(imported.exposed)
    with secrets.masked_errors():
        warnings = check_before_writing(options.stack, imported, project, secrets)
    imported = replace(imported, warnings=(*imported.warnings, *warnings, *unused))
    if options.out is not None:
        backend.require_secret_storage(StackRef(options.stack, options.out / f"Pulumi.{options.stack}.yaml"))
        had_stack_file = options.stack in stack_names(options.out)
        write_stack_files(options.stack, imported.files, options.out, force=options.force)
        _store_secrets(read(options.stack, options.out), imported)
        if had_stack_file and not imported.blanks:
            with secrets.masked_errors():
                check_kept_stack_file(options.stack, options.out)
    if options.output == "json":
        print_json(_to_json(options.stack, imported, differences, secrets), data_keys=("files",))
    else:
        for line in _format_report(imported, differences):
            print_result(secrets.mask(line))
    if options.out is not None:
        print_progress(
            f"wrote {plural(len(imported.files), 'file')} to {options.out};"
            f" next: `talos-stacks check --stack {options.stack}`"
        )
    return _EXIT_FINDINGS if differences or imported.blanks else 0


def _parse_node(machine_type: str, text: str) -> NodeSpec:
    name, _, address = text.partition("=")
    try:
        return NodeSpec(name, machine_type, IPv4Address(address) if address else None)
    except ValueError:
        raise ValueError(f"{text!r} has no valid address; use the form cp-01=10.0.0.11") from None


def _parse_version(text: str) -> Version:
    if not (version := parse_tag(f"v{text.removeprefix('v')}")):
        raise ValueError(f"{text!r} is not a version; use the form v1.13.9")
    return version


def _differences(stack: str, imported: ImportedCluster, machines: Sequence[Machine]) -> Iterator[NodeDifference]:
    """Yield the changes that the stack would make to each machine."""
    secret_values = (*imported.secrets.values(), *(value for value, _ in machine_secrets(imported.bundle)))
    file = StackFile(stack, Path(f"Pulumi.{stack}.yaml"), {})
    prepared = PreparedStack(file, imported.plan, imported.bundle, imported.secrets, secret_values)
    for machine in machines:
        node = imported.plan.topology.node(machine.name)
        sides = running_and_rendered(prepared, node, machine.configuration.text)
        changes = compare(*(side.redacted for side in sides))
        disk = format_path((*imported.plan.topology.place_of(node), "installDisk"))
        ignored_paths = DISKS if disk in imported.blanks else ()
        yield NodeDifference(
            stack, machine.name, tuple(change for change in changes if change.path[:3] not in ignored_paths)
        )


def _store_secrets(stack: StackFile, imported: ImportedCluster) -> None:
    """Create the stack, and store the machine secrets and the secrets that its patches use."""
    backend.create_stack(stack)
    for name, value in stack_secrets(imported).items():
        backend.set_secret(stack, name, value)
    print_progress(f"encrypted {plural(1 + len(imported.secrets), 'secret')} in {stack.path.name}; commit that file")


def _format_report(imported: ImportedCluster, differences: Sequence[NodeDifference]) -> Iterator[str]:
    if imported.waived:
        yield f"{colorize('waived, because the cluster already runs this way', 'yellow')}: {len(imported.waived)}"
        yield from (f"  {finding}" for finding in imported.waived)
    if imported.warnings:
        yield f"{colorize('warnings', 'yellow')}: {len(imported.warnings)}"
        yield from (f"  {finding}" for finding in imported.warnings)
    for description in dict.fromkeys(blank.description for blank in imported.blanks.values()):
        paths = (path for path, blank in imported.blanks.items() if blank.description == description)
        yield f"{colorize('to be filled in', 'yellow')}: {', '.join(paths)}"
        yield f"  {description}"
    for diff in differences:
        yield from diff.lines()
    if not differences:
        yield colorize("the stack renders the machine configs that the nodes have", "green")


def _to_json(
    stack: str, imported: ImportedCluster, differences: Sequence[NodeDifference], secrets: SourceSecrets
) -> dict[str, Any]:
    return {
        "stack": stack,
        "files": dict(imported.files),
        "secrets": [MACHINE_SECRETS_KEY, *imported.secrets],
        "waived": secrets.mask_json([finding_json(finding) for finding in imported.waived]),
        "warnings": secrets.mask_json([finding_json(finding) for finding in imported.warnings]),
        "blanks": list(imported.blanks),
        "differences": secrets.mask_json([diff.to_json() for diff in differences]),
    }
