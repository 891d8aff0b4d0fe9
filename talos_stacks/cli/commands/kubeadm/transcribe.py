"""`talos-stacks kubeadm transcribe`: convert a kubeadm cluster's configuration to a stack file and patches."""

from collections.abc import Iterator
from typing import Any
lazy from pathlib import Path

import click

from talos_stacks.cli.commands.kubeadm.options import KubeadmOptions, shared_options
from talos_stacks.cli.decorators import PATH, PLATFORM, command, new_stack_option, output_option
lazy from talos_stacks.cli.output.reports import counted, finding_json, location_json, print_written
lazy from talos_stacks.core.console.terminal import print_json, print_lines
lazy from talos_stacks.engine.workspace.editing import write_stack_files
lazy from talos_stacks.migration.kubeadm import addons
lazy from talos_stacks.migration.kubeadm.conversion_report import ReportLine
lazy from talos_stacks.migration.kubeadm.convert import LISTS, Conversion, convert
lazy from talos_stacks.migration.kubeadm_inputs import from_cluster, read_objects

_EXIT_FINDINGS = 2
_EVIDENCE = "evidence"
_ABOUT = """Convert a kubeadm cluster's configuration to a stack file and patches, so that Talos nodes can join it.
The cluster is not changed.

The command reads the following from files, directories or the API:

  - ClusterConfiguration (v1beta3, v1beta4), KubeletConfiguration, KubeProxyConfiguration, the Corefile
  - the static pods in /etc/kubernetes/manifests; manual edits are detected and carried over
  - Nodes, with their addresses, taints and cloud provider, and on OpenStack their servers, zones and flavors
  - the identity URL in the Secret of OpenStack's cloud controller manager
  - the CNI's DaemonSet, Cilium's ConfigMap and Calico's IPPools, for the ports that the CNI needs
  - the API server's audit policy, admission and encryption files, which must be passed as files

The report lists what is carried over, what changes and why, and what is not supported. Nothing is written
while anything is unsupported. An item that ends with a name in brackets can be left out with --waive.

Values that you must provide are marked `fill in` in the stack file, and `check` lists them. Even with
--force, a stack file that contains more than the cluster, such as secrets, is never overwritten."""
_EPILOG = """examples:
  talos-stacks kubeadm transcribe --kubeconfig admin.conf --stack prod
  talos-stacks kubeadm transcribe --kubeconfig admin.conf audit-policy.yaml --stack prod --out .
  talos-stacks kubeadm transcribe kubeadm.yaml manifests/ --stack prod --platform bare-metal --out .
  talos-stacks kubeadm transcribe kubeadm.yaml --stack prod --waive 'etcd.extraEnvs.GOGC=not needed'

exit codes:
  0  everything is carried over or waived
  1  error; see stderr
  2  something is not supported; nothing was written"""


@command(
    "transcribe",
    short_help="convert the configuration to a stack file and patches",
    help=_ABOUT,
    epilog=_EPILOG,
    with_project=False,
    options=KubeadmOptions,
)
@new_stack_option
@click.option(
    "--platform",
    type=PLATFORM,
    help="the platform of the Talos nodes (default: left for you to fill in)",
)
@click.option("--out", type=PATH, metavar="DIR", help="the project to write to (default: write nothing)")
@shared_options(waiver="NAME", waiver_help="leave out this unsupported setting")
@output_option()
def run(options: KubeadmOptions, platform: str | None, out: Path | None) -> int:
    name = options.stack
    objects = read_objects(
        options.sources, options.kubeconfig, lambda kubeconfig: from_cluster(kubeconfig, {**addons.LISTS, **LISTS})
    )
    has_evidence = out is not None and (out / _EVIDENCE).is_dir()
    conversion = convert(
        objects,
        name,
        options.talos,
        platform,
        dict(options.waive),
        evidence=_EVIDENCE if has_evidence else "",
    )
    if out is not None:
        write_stack_files(name, conversion.files, out, force=options.force)
    if options.output == "json":
        print_json(_to_json(name, conversion), data_keys=("files",))
    else:
        print_lines(format_report(conversion))
    if out is not None and conversion.files:
        print_written(name, conversion.files, out)
    return _EXIT_FINDINGS if conversion.unsupported else 0


def format_report(conversion: Conversion) -> Iterator[str]:
    yield from counted("carried over", "green", conversion.carried)
    yield from counted("changed", "yellow", conversion.changed)
    yield from counted("waived", "yellow", conversion.waived)
    yield from counted("not supported", "red", conversion.unsupported)


def _to_json(name: str, conversion: Conversion) -> dict[str, Any]:
    return {
        "stack": name,
        "carried": [{**_line_json(line), "to": line.description} for line in conversion.carried],
        "changed": [{**_line_json(line), "why": line.description} for line in conversion.changed],
        "waived": [{**finding_json(waived.finding), "reason": waived.reason} for waived in conversion.waived],
        "refused": [finding_json(finding) for finding in conversion.unsupported],
        "files": dict(conversion.files),
    }


def _line_json(line: ReportLine) -> dict[str, Any]:
    return {**location_json(line.location), "value": line.value or None}
