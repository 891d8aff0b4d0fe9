"""`talos-stacks kubeadm preflight`: check whether a kubeadm cluster is ready to migrate."""

from collections.abc import Iterator, Sequence
from typing import Any
lazy from datetime import UTC, datetime
lazy from pathlib import Path

import click

from talos_stacks.cli.commands.kubeadm.options import KubeadmOptions, shared_options
from talos_stacks.cli.decorators import PATH, command, output_option
from talos_stacks.findings import Severity
from talos_stacks.migration.kubeadm_inputs import STDIN, collect_from_cluster, read_objects
lazy from talos_stacks.cli.output.reports import counted, finding_json, print_checks
lazy from talos_stacks.core.console.terminal import colorize, print_json, print_lines, print_progress
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.migration.kubeadm.preflight import (
    CHECKS,
    TOKEN_FILE,
    MigrationTarget,
    PreflightCluster,
    Report,
    preflight,
    read_token,
    remediation_files,
)
lazy from talos_stacks.project.texts import read_input
lazy from talos_stacks.project.write_files import write_all

_EXIT_FINDINGS = 2
_EVIDENCE = r"""
  echo 'kind: NodeEvidence'
  echo "node: $(hostname)"
  echo "synchronized: $(timedatectl show -p NTPSynchronized --value)"
  echo 'reaches:'
  for address in "$@"; do for port in 2379 2380 6443 10250; do
    state=$(LC_ALL=C timeout 3 bash -c "</dev/tcp/$address/$port" 2>&1) &&
      state=open
    case $state in open) ;; *refused*) state=refused ;; *) state=blocked ;; esac
    echo "  '$address:$port': $state"
  done; done
  if [ -e /etc/kubernetes/pki/apiserver.crt ]; then
    echo 'certificate: |'
    sed 's/^/  /' /etc/kubernetes/pki/apiserver.crt
  fi
  if [ -d /var/lib/etcd/member ] && command -v etcdutl >/dev/null; then
    copy=$(mktemp -d) && trap 'rm -rf "$copy"' EXIT &&
      mkdir -p "$copy/member/snap" &&
      cp -r /var/lib/etcd/member/wal "$copy/member" &&
      find /var/lib/etcd/member/snap -name '*.snap' \
        -exec cp {} "$copy/member/snap" \; &&
      echo 'v2store: |' &&
      etcdutl check v2store --data-dir "$copy" 2>&1 | sed 's/^/  /'
  fi
"""
_ABOUT = f"""Check whether Talos nodes can join a kubeadm cluster, without changing it. Each finding has its
location, its fix and its check id.

A finding is a blocker, a warning, or unknown if there is no evidence for the check. When the command reads files,
any kind of object that is in none of them counts as unknown. `up` does not migrate the first node while there are
blockers or unknowns.

To accept a finding, waive its check with a reason: ID=REASON, or ID@OBJECT=REASON for one object.

--out generates manifests that fix findings: an identity for health probes, Cilium values for the mixed
cluster and, with --token, the bootstrap token's Secret, valid for 30 days. Nothing is applied.

Clocks, open ports and etcd v2 data can only be checked on the machines. Save this script as evidence.sh,
run it as root, and pass its output as input files:
{_EVIDENCE}
On each control plane, with an address in the Talos nodes' network:
  bash evidence.sh 10.0.0.31 > cp-1.yaml
On a Linux host in that network, with all kubeadm node addresses:
  bash evidence.sh 10.0.0.11 10.0.0.21 > new.yaml
For etcd 3.5, the latest etcdutl 3.5 must be on PATH. It works on a copy of the data."""
_EPILOG = """examples:
  talos-stacks kubeadm preflight --kubeconfig admin.conf evidence/
  talos-stacks kubeadm preflight kubeadm.yaml manifests/ addons/ apiserver.crt
  talos-stacks kubeadm preflight --kubeconfig admin.conf --waive 'endpoint-health=HAProxy checks TCP'
  talos-stacks kubeadm preflight --kubeconfig admin.conf --token token.txt --out fixes
  talos-stacks kubeadm preflight --list

exit codes:
  0  the first node can be migrated; there may be warnings
  1  error; nothing was checked, see stderr
  2  there are blockers or unknowns"""
_TITLES = {
    Severity.ERROR: ("blockers", "red"),
    Severity.UNKNOWN: ("unknown", "red"),
    Severity.WARNING: ("warnings", "yellow"),
}
_JSON_SEVERITIES = {Severity.ERROR: "stop", Severity.UNKNOWN: "unknown", Severity.WARNING: "warning"}


@command(
    "preflight",
    short_help="check whether the cluster is ready to migrate",
    help=_ABOUT,
    epilog=_EPILOG,
    with_project=False,
    options=KubeadmOptions,
)
@shared_options(waiver="ID", waiver_help="accept the findings of this check")
@click.option(
    "--token",
    "token_file",
    metavar="FILE",
    help=f"a file with the stack's bootstrap token, or {STDIN} for standard input",
)
@click.option(
    "--out", "--write", "write", type=PATH, metavar="DIR", help="write manifests that fix findings to this directory"
)
@click.option("--list", "lists_checks", is_flag=True, help="list the checks and their ids, for use with --waive")
@output_option()
def run(options: KubeadmOptions, token_file: str | None, write: Path | None, lists_checks: bool) -> int:
    if lists_checks:
        print_checks({name: check.description for name, check in CHECKS.items()}, options.output)
        return 0
    token = _read_token_option(token_file, options.sources)
    objects = read_objects(options.sources, options.kubeconfig, collect_from_cluster)
    plan = MigrationTarget(options.talos, datetime.now(UTC), token[0] if token else "")
    report = preflight(objects, plan, dict(options.waive))
    if write is not None:
        files = remediation_files(PreflightCluster(objects, plan), token)
        write_all(files, write, force=options.force, private={TOKEN_FILE})
        print_progress(f"wrote {', '.join(files)} to {write}; review them, then apply them")
    if options.output == "json":
        print_json(_to_json(report))
    else:
        print_lines(format_report(report))
    return 0 if report.is_clean else _EXIT_FINDINGS


def _read_token_option(file: str | None, sources: Sequence[str]) -> tuple[str, str] | None:
    if file is None:
        return None
    if file == STDIN and STDIN in sources:
        raise CliError("standard input can provide the token or a file, not both")
    text = read_input(file)
    token = read_token(text)
    if token is None:
        raise CliError("--token does not contain a bootstrap token, which is six characters, a dot and sixteen more")
    return token


def format_report(report: Report) -> Iterator[str]:
    for severity, (title, color) in _TITLES.items():
        yield from counted(title, color, report.with_severity(severity))
    yield from counted("waived", "yellow", report.waived)
    if report.is_clean:
        yield colorize("the first node can be migrated", "green")


def _to_json(report: Report) -> dict[str, Any]:
    problems = [
        {"severity": _JSON_SEVERITIES[finding.severity], "about": finding.subject or None, **finding_json(finding)}
        for finding in report.findings
    ]
    waived = [{**finding_json(waiver.finding), "reason": waiver.reason} for waiver in report.waived]
    return {"clean": report.is_clean, "findings": problems, "waived": waived}
