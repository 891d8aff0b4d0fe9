"""The inputs, options and JSON format that `kubeadm preflight` and `kubeadm transcribe` share."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import click

from talos_stacks.cli.options import Options
from talos_stacks.machinery.releases.versions import Version, read_version
lazy from talos_stacks.cli.decorators import PATH, Decorator, combine
lazy from talos_stacks.machinery.releases.compatibility import MIGRATION_TALOS
lazy from talos_stacks.migration.kubeadm_inputs import STDIN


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
