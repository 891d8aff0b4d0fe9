"""`talos-stacks kubeconfig`: add the cluster's admin context to the user's kubeconfig."""

import os
from contextlib import suppress
lazy import shlex
lazy from pathlib import Path

import click

from talos_stacks.cli.decorators import SINGLE_STACK, command, stack_option
lazy from talos_stacks.cli.options import Options, deployed_stack
lazy from talos_stacks.core.console.terminal import print_result, print_unmasked
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.engine import stack_state
lazy from talos_stacks.engine.cluster.node_ports import note_closed_ports
lazy from talos_stacks.engine.launcher import meanwhile
lazy from talos_stacks.engine.stack_file import StackFile, read_topology
lazy from talos_stacks.engine.user_config import merge_kubeconfig
lazy from talos_stacks.topology import Topology

_STDOUT = "-"
_ABOUT = """Add the cluster's admin credentials to your kubeconfig, and make their context the current one. Your other
contexts stay as they are.

The credentials come from the Pulumi state. The file is created if it does not exist, and afterward only you can read
it. Like kubectl, the command does not keep comments in the file. In a lab, the default is the lab's own kubeconfig.

Run the command again after the endpoint has changed or the certificate was renewed. If the kubeconfig uses the same
names for a cluster with another CA, nothing is written unless you pass --force. You need that option after you have
rotated the Kubernetes CA, or have destroyed the cluster and created it again."""
_EPILOG = """examples:
  talos-stacks kubeconfig --stack homelab
  talos-stacks kubeconfig --stack homelab --out homelab.kubeconfig"""


@command("kubeconfig", help=_ABOUT, epilog=_EPILOG)
@stack_option(SINGLE_STACK)
@click.option(
    "--out",
    metavar="FILE",
    help="the kubeconfig to create or update, or - to print the credentials"
    " (default: the first file in $KUBECONFIG, or ~/.kube/config)",
)
@click.option("--force", is_flag=True, help="replace another cluster's entries of the same name")
def run(options: Options, out: str | None, force: bool) -> int:
    if out == "":
        raise CliError("--out is empty; name a file, or omit it for the default")
    stack = deployed_stack(options)
    if not (stack.has_cluster or stack.has_own_program):
        raise CliError(f"stack {stack.name} has no cluster, so it has no kubeconfig; name another one with --stack")
    with meanwhile(lambda: _topology_if_valid(stack)) as valid_topology:
        admin = stack_state.read(stack.without_secrets()).admin_kubeconfig
    if not admin:
        raise CliError(
            f"{stack.name} has no kubeconfig yet, because its first update has not finished; run `talos-stacks up`"
        )
    if out == _STDOUT:
        print_unmasked(admin.removesuffix("\n"))
        return 0
    path, *later_paths = [Path(out)] if out else _default_paths()
    context = merge_kubeconfig(admin, path, later_paths, force=force)
    selection = ["--kubeconfig", str(path)] if out else []
    print_result(f"{context} is now the current context in {path}.")
    print_result(f"Try it with `{shlex.join(['kubectl', *selection, 'get', 'nodes'])}`.")
    if (topology := valid_topology()) and not topology.platform.keeps_kubernetes_api_open:
        note_closed_ports(topology)
    return 0


def _topology_if_valid(stack: StackFile) -> Topology | None:
    with suppress(CliError):  # An invalid stack file must not withhold the kubeconfig.
        return read_topology(stack)
    return None


def _default_paths() -> list[Path]:
    """Return the files that kubectl reads, in its order."""
    listed = [Path(name) for name in os.environ.get("KUBECONFIG", "").split(os.pathsep) if name]
    return listed or [Path.home() / ".kube" / "config"]
