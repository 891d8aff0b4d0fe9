"""`talos-stacks kubeadm preflight`: whether a running cluster can begin to move."""

import argparse
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.kubeadm.collect import living
from talos_stacks.cli.kubeadm.reading import STDIN, from_files
from talos_stacks.cli.kubeadm.transcribe import DEFAULT_TALOS, plain, version, waiver
from talos_stacks.cli.options import Parsers, output_option
from talos_stacks.cli.terminal import paint, say, say_json, tell
from talos_stacks.cli.texts import text_in
from talos_stacks.cli.write_files import put
from talos_stacks.migration.kubeadm.preflight import (
    CHECKS,
    TOKEN_FILE,
    Cluster,
    Plan,
    Report,
    Severity,
    cures,
    preflight,
    read_token,
)

_FOUND = 2
_EVIDENCE = r"""
  echo 'kind: NodeEvidence'
  echo "node: $(hostname)"
  echo "synchronized: $(timedatectl show -p NTPSynchronized --value)"
  echo 'reaches:'
  for address in "$@"; do for port in 2379 2380 6443 10250; do
    said=$(LC_ALL=C timeout 3 bash -c "</dev/tcp/$address/$port" 2>&1) && said=open
    case $said in open) ;; *refused*) said=refused ;; *) said=blocked ;; esac
    echo "  '$address:$port': $said"
  done; done
  if [ -e /etc/kubernetes/pki/apiserver.crt ]; then
    echo 'certificate: |'
    sed 's/^/  /' /etc/kubernetes/pki/apiserver.crt
  fi
  if [ -d /var/lib/etcd/member ] && command -v etcdutl >/dev/null; then
    copy=$(mktemp -d) && trap 'rm -rf "$copy"' EXIT && mkdir -p "$copy/member/snap" &&
      cp -r /var/lib/etcd/member/wal "$copy/member" &&
      find /var/lib/etcd/member/snap -name '*.snap' -exec cp {} "$copy/member/snap" \; &&
      echo 'v2store: |' && etcdutl check v2store --data-dir "$copy" 2>&1 | sed 's/^/  /'
  fi
"""
_ABOUT = f"""Says what stands in the way of Talos machines in a kubeadm cluster, each with its place and its cure. The
cluster is only asked. There are three kinds: what stops the move, what is unknown for want of evidence, and warnings.
Of files, a kind of which nothing was handed in is unknown.

What is right as it is can be waived with a reason, by the id in brackets, or for one object alone: ID@OBJECT.

What only machines know is handed in as files. Save this as evidence.sh, and run it as root:
{_EVIDENCE}
On each control plane, with the address of a machine where Talos's will be: bash evidence.sh 10.0.0.31 > cp-1.yaml
There, on any Linux, with the addresses of all of kubeadm's: bash evidence.sh 10.0.0.11 10.0.0.21 > beside.yaml
For etcd 3.5, etcdutl of the newest 3.5 must be on PATH; it reads a copy."""
_EPILOG = """examples:
  talos-stacks kubeadm preflight --kubeconfig admin.conf evidence/
  talos-stacks kubeadm preflight kubeadm.yaml manifests/ addons/ apiserver.crt
  talos-stacks kubeadm preflight --kubeconfig admin.conf --waive 'endpoint-health=HAProxy checks TCP'
  talos-stacks kubeadm preflight --kubeconfig admin.conf --token token.txt --write cures
  talos-stacks kubeadm preflight --list

exit codes:
  0  the first machine may move; there may be warnings
  1  an error: nothing was checked, and stderr says why
  2  something stops the move, or is unknown"""
_TITLES = {
    Severity.STOP: ("stops the move", "red"),
    Severity.UNKNOWN: ("unknown", "red"),
    Severity.WARNING: ("warnings", "yellow"),
}


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = parsers.add_parser(
        "preflight",
        help="say what stands in the way of a move",
        description=_ABOUT.replace("%", "%%"),
        epilog=_EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    parser.set_defaults(run=run)
    parser.add_argument("sources", metavar="FILE", nargs="*", help=f"a file, a folder, or {STDIN} for standard input")
    parser.add_argument("--kubeconfig", type=Path, metavar="FILE", help="ask the cluster too, with this kubeconfig")
    parser.add_argument(
        "--talos",
        type=version,
        default=DEFAULT_TALOS,
        metavar="VERSION",
        help=f"what is to run (default: {DEFAULT_TALOS})",
    )
    parser.add_argument(
        "--waive", type=waiver, metavar="ID=REASON", action="append", default=[], help="accept this; repeatable"
    )
    parser.add_argument(
        "--token", metavar="FILE", help=f"the bootstrap token of the stack, in a file, or {STDIN} for standard input"
    )
    parser.add_argument("--write", type=Path, metavar="DIR", help="write the manifests that cure")
    parser.add_argument("--force", action="store_true", help="replace files that are there and differ")
    parser.add_argument("--list", action="store_true", help="list the checks, with the ids that --waive names")
    output_option(parser)


def run(options: argparse.Namespace) -> int:
    """Read, check, say what was found, and write what cures it."""
    if options.list:
        return _rules(options.output)
    if not options.sources and options.kubeconfig is None:
        raise CliError("there is nothing to read: name files, or the cluster with --kubeconfig")
    token = _token(options)
    objects = from_files(options.sources)
    if options.kubeconfig is not None:
        objects = (*living(options.kubeconfig), *objects)
    plan = Plan(options.talos, datetime.now(UTC), token[0] if token else "")
    report = preflight(objects, plan, dict(options.waive))
    if options.write is not None:
        files = cures(Cluster(objects, plan), token)
        put(files, options.write, force=options.force, private={TOKEN_FILE})
        tell(f"wrote {', '.join(files)} to {options.write}; read them, then apply them")
    if options.output == "json":
        say_json(_plain(report))
    else:
        for line in lines(report):
            say(line)
    return 0 if report.is_clean else _FOUND


def _token(options: argparse.Namespace) -> tuple[str, str] | None:
    if options.token is None:
        return None
    if options.token == STDIN and STDIN in options.sources:
        raise CliError("standard input can be the token or a file, not both")
    text = sys.stdin.read() if options.token == STDIN else text_in(Path(options.token))
    found = read_token(text)
    if found is None:
        raise CliError("--token holds no bootstrap token: six characters, a dot, and sixteen more")
    return found


def lines(report: Report) -> Iterator[str]:
    """Yield the report as people read it."""
    for severity, (title, colour) in _TITLES.items():
        if found := report.of(severity):
            yield f"{paint(title, colour)}: {len(found)}"
            yield from (f"  {each}" for each in found)
    if report.waived:
        yield f"{paint('waived', 'yellow')}: {len(report.waived)}"
        yield from (f"  {each}" for each in report.waived)
    if report.is_clean:
        yield paint("nothing stands in the way of the first machine", "green")


def _plain(report: Report) -> dict[str, Any]:
    found = [
        {"severity": str(each.severity), "about": each.about or None, **plain(each.finding)} for each in report.problems
    ]
    waived = [{**plain(each.finding), "reason": each.reason} for each in report.waived]
    return {"clean": report.is_clean, "findings": found, "waived": waived}


def _rules(output: str) -> int:
    if output == "json":
        say_json([{"check": name, "says": each.says} for name, each in CHECKS.items()])
        return 0
    widest = max(map(len, CHECKS))
    for name, each in CHECKS.items():
        say(f"{paint(name.ljust(widest), 'bold')}  {each.says}")
    return 0
