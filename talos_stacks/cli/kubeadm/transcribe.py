"""`talos-stacks kubeadm transcribe`: a running cluster becomes a stack file and patches."""

import argparse
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.kubeadm.reading import STDIN, from_cluster, from_files
from talos_stacks.cli.options import Parsers, output_option
from talos_stacks.cli.terminal import paint, say, say_json, tell
from talos_stacks.cli.write_files import write
from talos_stacks.findings import Finding, Place, written
from talos_stacks.migration.kubeadm.cni import LISTS
from talos_stacks.migration.kubeadm.conversion_report import Line
from talos_stacks.migration.kubeadm.convert import Transcription, transcribe
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.types import LABEL
from talos_stacks.versions import Version, read_version

DEFAULT_TALOS = "v1.13.9"
"""What machines become where nobody says it: the etcd 3.7 of Talos 1.14 joins no cluster of an older kubeadm."""
_FOUND = 2
_ABOUT = """Reads how a kubeadm cluster is set up, and writes a stack file and patches with which Talos machines fit in.
The cluster is only asked. What there is to read, as files, as folders of them, or from the API:

  ClusterConfiguration (v1beta3, v1beta4), KubeletConfiguration, KubeProxyConfiguration, CoreDNS's Corefile;
  the static pods, of /etc/kubernetes/manifests: what somebody has edited there is found and carried over;
  Nodes, with their addresses, labels and taints;
  the DaemonSet of the CNI, and Calico's IPPools, for the ports that it needs;
  the files that the API server is told of: audit policy, admission, encryption at rest.

It says what is carried over, what changes and why, and what cannot be carried. That is refused, all at once; what ends
with a name in brackets can be left out with a reason. Nothing is written while something is refused."""
_EPILOG = """examples:
  talos-stacks kubeadm transcribe --kubeconfig admin.conf --name prod
  talos-stacks kubeadm transcribe --kubeconfig admin.conf audit-policy.yaml --name prod --out .
  talos-stacks kubeadm transcribe kubeadm.yaml manifests/ --name prod --platform bare-metal --out .
  talos-stacks kubeadm transcribe kubeadm.yaml --name prod --waive 'etcd.extraEnvs.GOGC=not needed'

exit codes:
  0  everything has its place
  1  an error, which stderr explains
  2  something cannot be carried over: nothing was written"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = parsers.add_parser(
        "transcribe",
        help="write the stack of a running cluster",
        description=_ABOUT,
        epilog=_EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    parser.set_defaults(run=run)
    parser.add_argument("sources", metavar="FILE", nargs="*", help=f"a file, a folder, or {STDIN} for standard input")
    parser.add_argument("--kubeconfig", type=Path, metavar="FILE", help="ask the cluster too, with this kubeconfig")
    parser.add_argument("--name", type=stack_name, required=True, metavar="NAME", help="the name of the stack")
    parser.add_argument(
        "--talos",
        type=version,
        default=DEFAULT_TALOS,
        metavar="VERSION",
        help=f"what is to run (default: {DEFAULT_TALOS})",
    )
    parser.add_argument(
        "--platform", choices=tuple(PLATFORMS), help="what the machines run on (default: you fill it in)"
    )
    parser.add_argument(
        "--waive", type=waiver, metavar="NAME=REASON", action="append", default=[], help="leave this out; repeatable"
    )
    parser.add_argument("--out", type=Path, metavar="DIR", help="the checkout to write to (default: write nothing)")
    parser.add_argument("--force", action="store_true", help="replace files that are there and differ")
    output_option(parser)


def run(options: argparse.Namespace) -> int:
    """Read, transcribe, say what became of everything, and write it."""
    if not options.sources and options.kubeconfig is None:
        raise CliError("there is nothing to read: name files, or the cluster with --kubeconfig")
    objects = from_files(options.sources)
    if options.kubeconfig is not None:
        objects = (*from_cluster(options.kubeconfig, LISTS), *objects)
    found = transcribe(objects, options.name, options.talos, options.platform, dict(options.waive))
    if options.out is not None:
        write(options.name, found.files, options.out, force=options.force)
    if options.output == "json":
        say_json(_plain(options.name, found))
    else:
        for line in lines(found):
            say(line)
    if options.out is not None and found.files:
        tell(f"wrote {len(found.files)} files to {options.out}; next: `talos-stacks check --stack {options.name}`")
    return _FOUND if found.refused else 0


def lines(found: Transcription) -> Iterator[str]:
    """Yield the lists as people read them."""
    lists: tuple[tuple[str, str, Sequence[object]], ...] = (
        ("carried over", "green", found.carried),
        ("changed, and why", "yellow", found.changed),
        ("left out on purpose", "yellow", found.waived),
        ("cannot be carried", "red", found.refused),
    )
    for title, colour, entries in lists:
        if entries:
            yield f"{paint(title, colour)}: {len(entries)}"
            yield from (f"  {entry}" for entry in entries)


def _plain(name: str, found: Transcription) -> dict[str, Any]:
    return {
        "stack": name,
        "carried": [{**_line(line), "to": line.says} for line in found.carried],
        "changed": [{**_line(line), "why": line.says} for line in found.changed],
        "waived": [{**plain(waived.finding), "reason": waived.reason} for waived in found.waived],
        "refused": [plain(finding) for finding in found.refused],
        "files": dict(found.files),
    }


def _line(line: Line) -> dict[str, Any]:
    return {**_place(line.place), "value": line.value or None}


def plain(finding: Finding) -> dict[str, Any]:
    """A finding for programs."""
    return {
        "check": finding.check or None,
        **_place(finding.place),
        "value": finding.value or None,
        "message": finding.message,
        "cure": finding.cure,
    }


def _place(place: Place) -> dict[str, Any]:
    return {"file": place.file or None, "line": place.line, "path": written(place.path) or None}


def stack_name(text: str) -> str:
    """Read the name of a stack that an option gives."""
    if not re.fullmatch(LABEL, text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a name: use lower-case letters, digits and hyphens")
    return text


def version(text: str) -> Version:
    """Read a version that an option gives."""
    found = read_version(text)
    if found is None:
        raise argparse.ArgumentTypeError(f"{text!r} is not a version: write it as v1.13.9")
    return found


def waiver(text: str) -> tuple[str, str]:
    """Read what is accepted, and why."""
    name, _, reason = text.partition("=")
    if not name or not reason.strip():
        raise argparse.ArgumentTypeError(f"{text!r} has no reason: write it as NAME=REASON")
    return name, reason.strip()
