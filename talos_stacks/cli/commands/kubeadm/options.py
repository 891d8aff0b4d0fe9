"""The inputs, options and JSON format that `kubeadm preflight` and `kubeadm transcribe` share."""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from talos_stacks.cli.commands.kubeadm.reading import STDIN, from_files
from talos_stacks.cli.decorators import PATH, Decorator, combine, single_stack
from talos_stacks.cli.options import Options
from talos_stacks.core.environment import StackName
from talos_stacks.core.errors import CliError
from talos_stacks.findings import Finding, Location, format_path
from talos_stacks.machinery.releases.compatibility import MIGRATION_TALOS
from talos_stacks.machinery.releases.versions import Version, read_version
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.static_pods import static_pods
from talos_stacks.topology.types import LABEL


@dataclass(frozen=True, kw_only=True)
class KubeadmOptions(Options):
    """The values of ``shared_options``."""

    sources: Sequence[str]
    kubeconfig: Path | None
    talos: Version
    waive: Sequence[tuple[str, str]]
    force: bool


def shared_options(*, waiver: str, waiver_help: str) -> Decorator:
    """Add the input files, --kubeconfig, --talos, --waive and --force. ``waiver`` is the metavar of what is waived."""
    return combine(
        click.argument(
            "sources", nargs=-1, metavar="[FILE]...", help=f"an input file or directory, or {STDIN} for standard input"
        ),
        click.option(
            "--kubeconfig", type=PATH, metavar="FILE", help="also read from the cluster, with this kubeconfig"
        ),
        click.option(
            "--talos",
            type=_parse_version,
            default=str(MIGRATION_TALOS),
            metavar="VERSION",
            help=f"the Talos version to migrate to (default: {MIGRATION_TALOS})",
        ),
        click.option(
            "--waive", type=_parse_waiver, multiple=True, metavar=f"{waiver}=REASON", help=f"{waiver_help}; repeatable"
        ),
        click.option("--force", is_flag=True, help="overwrite existing files that differ"),
    )


def read_objects(options: KubeadmOptions, query: Callable[[Path], tuple[Object, ...]]) -> tuple[Object, ...]:
    """Return the objects that ``query`` reads with --kubeconfig, followed by those in the files. Raises CliError."""
    if not options.sources and options.kubeconfig is None:
        raise CliError("there is nothing to read; name input files, or pass --kubeconfig")
    objects = from_files(options.sources)
    if options.kubeconfig is None:
        return objects
    running = query(options.kubeconfig)
    _require_same_cluster(options.kubeconfig, running, objects)
    return (*running, *objects)


def _require_same_cluster(kubeconfig: Path, running: Sequence[Object], from_inputs: Sequence[Object]) -> None:
    """Raise CliError if the files describe only API servers that the kubeconfig's cluster does not have."""
    actual = {pod.address for pod in static_pods(running) if pod.address}
    described = {pod.address: pod.file for pod in static_pods(from_inputs) if pod.address}
    if actual and described and actual.isdisjoint(described):
        files = ", ".join(f"{address} ({file})" for address, file in described.items())
        raise CliError(
            f"{kubeconfig} belongs to the cluster with the API servers {', '.join(sorted(actual))}, but the files"
            f" describe {files}; pass the kubeconfig and the files of the same cluster"
        )


def finding_json(finding: Finding) -> dict[str, Any]:
    """Return a finding as JSON data."""
    return {
        "check": finding.check or None,
        **location_json(finding.location),
        "value": finding.value or None,
        "message": finding.message,
        "hint": finding.hint,
    }


def location_json(location: Location) -> dict[str, Any]:
    """Return a finding's location as JSON data."""
    return {"file": location.file or None, "line": location.line, "path": format_path(location.path) or None}


def _parse_stack_name(text: str) -> str:
    """Validate the name of a new stack."""
    if not re.fullmatch(LABEL, StackName.parse(text).stack):
        raise ValueError(f"{text!r} is not a valid name; use lowercase letters, digits and hyphens")
    return text


new_stack_option = click.option(
    "--stack",
    "--name",
    "stack_name",
    type=_parse_stack_name,
    multiple=True,
    callback=single_stack,
    required=True,
    metavar="NAME",
    help="the name of the new stack",
)


def _parse_version(text: str) -> Version:
    version = read_version(text)
    if version is None:
        raise ValueError(f"{text!r} is not a version; use the form v1.13.9")
    return version


def _parse_waiver(text: str) -> tuple[str, str]:
    name, _, reason = text.partition("=")
    if not name or not reason.strip():
        raise ValueError(f"{text!r} has no reason; use the form NAME=REASON")
    return name, reason.strip()
