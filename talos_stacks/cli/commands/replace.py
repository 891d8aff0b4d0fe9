"""`talos-stacks replace NODE`: rebuild a node under the same name and address."""

import argparse

from talos_stacks.cli.deployed import backend, pulumi
from talos_stacks.cli.deployed.bmcs import power_cycle_environment
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_stack_option, selected_stack
from talos_stacks.cli.output.confirm import add_yes_option
from talos_stacks.cli.output.terminal import print_progress
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.pulumi_state import DeployedCluster, StateIndex

_ABOUT = """Replace a node's machine in one `pulumi up`, which shows a preview and asks for confirmation. The
node keeps its name and address.

The old machine leaves the cluster first: it is drained, leaves etcd if it is a control plane and the
others keep quorum, and is reset. Its Kubernetes Node is deleted. A dead machine is removed through
the other nodes. A VM is then deleted and recreated. On bare metal, the same or another machine must
wait in maintenance mode at the node's address, or be powered off and have a `bmc`. It is then
configured. A VM whose creation failed is only deleted and recreated.

After an interruption, run the same command again to resume."""
_EPILOG = """examples:
  talos-stacks replace talos-worker-01 --stack homelab
  talos-stacks replace talos-worker-01 --stack homelab --yes"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(parsers, "replace", run, summary="replace a node's machine", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("node", metavar="NODE", help="the node's name in the stack file")
    add_stack_option(parser, SINGLE_STACK)
    add_yes_option(parser)
    parser.add_argument(
        "--power-cycle", action="store_true", help="let the node's BMC cut the power of a server that hangs"
    )


def run(options: argparse.Namespace) -> int:
    """Run `pulumi up --replace` on the machine's resources, or on its Membership if it has none."""
    stack = selected_stack(options)
    state = StateIndex(backend.resources(stack))
    deployed = DeployedCluster.of(state)
    urns = state.replacement_urns()
    if options.node not in urns:
        hint = (
            f"available nodes: {', '.join(sorted(urns))}"
            if urns
            else f"run `talos-stacks up --stack {stack.name}` first"
        )
        raise CliError(f"node {options.node} is not in the state of {stack.name}; {hint}")
    environment = power_cycle_environment(stack, [options.node] * options.power_cycle)
    replace_flags = [word for urn in urns[options.node] for word in ("--replace", urn)]
    flags = ["--refresh"] if state.needs_refresh else []  # which the program demands in that case
    if flags and options.yes:
        raise CliError(
            f"an earlier update of {stack.name} failed, so this one must refresh the state, which can change other"
            " nodes too; repeat without --yes to review that, or first run"
            f" `talos-stacks pulumi refresh --stack {stack.name}`"
        )
    if deployed.is_bootstrapped:
        from talos_stacks.cli.deployed.outages import stack_loss_lines  # slow to import

        for line in stack_loss_lines(stack, [options.node], [options.node]):
            print_progress(line)
    pulumi.migrate_state(stack)
    if options.yes:
        # Only a preview can tell that the platform would reject the new VM while the old one still exists.
        flags += ["--yes", "--non-interactive", *([] if state.machines else ["--skip-preview"])]
    environment |= {} if deployed.is_bootstrapped else _before_bootstrap(stack, deployed)
    pulumi.run(stack, "up", *replace_flags, *flags, environment=environment)
    return 0


def _before_bootstrap(stack: StackFile, deployed: DeployedCluster) -> dict[str, str]:
    """Return the environment that keeps the removal from waiting for the etcd of a VM that never booted."""
    from talos_stacks.cli.deployed.cluster_context import load_topology  # these are slow to import, and rarely needed
    from talos_stacks.lifecycle.node.blank_machines import blank_machines
    from talos_stacks.lifecycle.node_removal.run import WITHOUT_ETCD

    return {WITHOUT_ETCD: " ".join(blank_machines(load_topology(stack), deployed.applied_nodes))}
