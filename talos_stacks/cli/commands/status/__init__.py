"""`talos-stacks status`: show node, etcd and Kubernetes health, and the changes that `up` still has to make."""

lazy import time
lazy from concurrent.futures import ThreadPoolExecutor
lazy from pathlib import Path

import click

from talos_stacks.cli.decorators import SINGLE_STACK, command, output_option, stack_option, talosconfig_option
lazy from talos_stacks.cli.commands.status import overview
lazy from talos_stacks.cli.commands.status.display import show
lazy from talos_stacks.cli.options import (
    Options,
    deployed_stack,
    project_folder,
    reject_with_all,
    resolve_project,
    selected_stack,
    selected_stack_ref,
)
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.engine import backend
lazy from talos_stacks.engine.passphrase import ask_for_passphrase
lazy from talos_stacks.engine.stack_state import with_program_topology
lazy from talos_stacks.engine.status.exports import exporting
lazy from talos_stacks.engine.status.stack_rows import read_order
lazy from talos_stacks.project import stack_names

_ABOUT = """Show the current state of all nodes, etcd and the Kubernetes API, and what is wrong with them. Nothing is
changed. A node that does not respond within three seconds is reported as unknown, never as gone.

All of them are queried concurrently. Only the last applied machine configs come from the Pulumi state.

A healthy cluster gets only a summary and its notes. A table of the nodes comes first if something is wrong, if `up`
has changes to make, or with --watch. JSON always has every node, and the expiry date of each certificate.

columns:
  VERSION, SCHEMATIC  the running Talos version and image schematic
  STAGE, READY        the node's stage, and whether all its conditions are met
  ETCD                leader, voter, learner or none
  TIME                whether the clock is synchronized
  KUBELET, CORDONED   from the node's Kubernetes Node
  CONFIGURATION       "applied" if the node runs the last applied config, "staged" until the next
                      reboot, "tried" in try mode, or "differs" after a change outside Pulumi;
                      `configState` in JSON

Below the table are the findings, and the changes that `up` still has to make. A CA or a stored credential
is a finding from 30 days before it expires. With an os:reader or os:operator talosconfig, machine configs and
Kubernetes are not checked, which does not affect the exit code. In JSON, `endpointAnswers` is then null
and `notes` has the reason.

A note says when the Talos that the nodes run is out of community support. It does not affect the exit
code. In JSON, `talosSupport` is active, ended or probably-ended (docs/reference/versions.md).

Another note names a newer patch release of Talos, if the stack's Image Factory has answered by the time the nodes have.
It does not affect the exit code either. In JSON, it is `newerTalosPatch`.

A node with unfinished work has one finding, which ends with the next command (docs/how-to/failed-update.md).
JSON also has that work under `unfinished`.

A note also names each manifest that Argo CD, Flux or Helm has taken over, and each Node that belongs to no node
of the stack. Such a Node is a finding if its kubelet is silent.

If etcd runs but no member has a leader, the summary reads "etcd has lost quorum" (`quorum` is false in
JSON). A finding names the control planes to bring back, and the command to restore etcd if they are lost.
If all control planes have lost their etcd data, a finding has the command to restore the newest snapshot.

--all prints one row for each stack instead; docs/how-to/many-clusters.md#see-them-all describes its columns.
A stack that cannot be read or reached gets a row with the reason, and the exit code is then 1.
A stack without a state is "not deployed", with exit code 2.

For logs, use `talos-stacks talosctl -n NODE logs SERVICE`. For a bug report, run `talos-stacks support`."""
_EPILOG = """examples:
  talos-stacks status --stack prod
  talos-stacks status --all
  talos-stacks status --stack prod --watch
  talos-stacks status --stack prod --output json
  talos-stacks status --stack prod --output html > prod.html

exit codes:
  0  the cluster is healthy and matches the stack file
  1  error in the stack file, state or credentials, or no node is reachable
  2  something is unhealthy or unknown, an update is unfinished, or `up` has changes to make"""


@command("status", help=_ABOUT, epilog=_EPILOG)
@stack_option(SINGLE_STACK)
@click.option("--all", is_flag=True, help="show one row for each stack of the project")
@talosconfig_option
@click.option("--watch", is_flag=True, help="show the table of nodes, and refresh it until interrupted")
@click.option(
    "--interval",
    type=float,
    default=5.0,
    metavar="SECONDS",
    help="the pause between refreshes with --watch (default: 5)",
)
@output_option("html")
def run(options: Options, watch: bool, interval: float) -> int:
    pause = interval if watch else None
    if options.all:
        return _run_all(options, pause)
    stack = selected_stack_ref(options)
    if not stack.path.is_file():  # report a missing stack file before looking for Pulumi
        stack = selected_stack(options)
    if not options.talosconfig:
        ask_for_passphrase(stack.name, stack.folder)
    with ThreadPoolExecutor() as executor:
        source = options.talosconfig or executor.submit(backend.decrypted_resources, stack).result
        if isinstance(source, Path):
            return show(options, deployed_stack(options), source, pause)
        return show(options, with_program_topology(selected_stack(options), lambda _: source()), source, pause)


def _run_all(options: Options, pause: float | None) -> int:
    reject_with_all(options, "talosconfig")
    if options.output == "html":
        raise CliError("--output html is for one stack; with --all, use text or json")
    folder = project_folder(options).resolve()
    while True:
        with exporting(folder, stack_names(folder)) as exports:
            order = read_order(resolve_project(options))
        code = overview.show_all(options, order, exports, is_watching=pause is not None)
        if pause is None:
            return code
        time.sleep(pause)
