"""`talos-stacks discover`: read the hardware of booted machines, and write their nodes into the stack file."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any
lazy import json

import click

from talos_stacks.cli.decorators import SINGLE_STACK, command, output_option, stack_option, talosconfig_option
from talos_stacks.cli.options import Options, selected_stack, selected_stack_ref
lazy from talos_stacks.cli.output.machines import ask_for_disk, format_machines
lazy from talos_stacks.clients.talos import Credentials, address_map
lazy from talos_stacks.core.console.terminal import print_result, print_verbatim
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.core.macos_hints import with_local_network_hint
lazy from talos_stacks.engine import stack_state
lazy from talos_stacks.engine.cluster import running_configs
lazy from talos_stacks.engine.discovery.nodes import (
    nodes_by_address,
    public_addresses,
)
lazy from talos_stacks.engine.discovery.scan import Scan, boot_new_servers, parse_targets, scan_targets
lazy from talos_stacks.engine.discovery.writing import check_writable, write_machines
lazy from talos_stacks.engine.stack_file import StackFile

_ABOUT = """Show the hardware of booted Talos machines, and with --write, add them to the stack file. Only the given
addresses and subnets are contacted. No machine is changed, except that --boot powers servers on.

The output has each machine's model, CPU, memory, architecture, firmware, TPM, disks and links. Machines in
maintenance mode need no credentials. The stack's own nodes are read with the stack's credentials.

--write adds the new machines to the stack file, and fills in the install disk, the volumes' disks and the interface
where a node lacks them. It keeps your values and comments. If several disks are possible, it asks; without a terminal,
it leaves the value empty for `check` to reject. It records the machines in hardware/STACK.json. Rehearsals simulate
them, and a recorded node gets its first config only on that machine. To record another one, name its address.

--boot first powers on the servers of the nodes that have a `bmc` but no `installDisk`, from the Talos ISO. It writes to
no disk, and leaves a server alone that is already powered on."""
_EPILOG = """examples:
  talos-stacks discover 192.168.1.0/24
  talos-stacks discover 192.168.1.132 192.168.1.133 --write --stack office
  talos-stacks discover --boot --write --stack office
  talos-stacks discover --stack office --output json

exit codes:
  0  success
  1  error, or no machine was read
  2  a named address was not read, or --write left something for you to correct"""


@dataclass(frozen=True, kw_only=True)
class DiscoverOptions(Options):
    targets: Sequence[str]
    write: bool
    boot: bool
    role: str | None


@command("discover", help=_ABOUT, epilog=_EPILOG, options=DiscoverOptions)
@click.argument(
    "targets", nargs=-1, metavar="[ADDRESS]...", help="an IP address or a subnet (default: the stack's nodes)"
)
@click.option("--write", is_flag=True, help="add or complete the nodes of a bare-metal stack")
@click.option("--boot", is_flag=True, help="first boot the nodes that have a bmc but no installDisk")
@click.option("--role", metavar="NAME", help="the role of the nodes that --write adds (default: worker)")
@stack_option(SINGLE_STACK)
@talosconfig_option
@output_option()
def run(options: DiscoverOptions) -> int:
    targets = parse_targets(options.targets)
    stack = _stack(options)
    nodes = nodes_by_address(stack.config.get("cluster")) if stack else {}
    address_map.use({}, public=(public := public_addresses(nodes)))
    own = {outer: address for address, outer in reversed(public.items())}
    targets = {own.get(address, address): is_named for address, is_named in targets.items()}
    named = [address for address, is_named in targets.items() if is_named]
    if stack and options.write:
        check_writable(stack, options.role or "worker")
    elif options.role:
        raise CliError("--role names the role of the nodes that --write adds; add --write")
    if stack and options.boot:
        boot_new_servers(stack)
    if not options.targets:
        first = {node["name"]: address for address, node in reversed(nodes.items())}
        targets = dict.fromkeys(reversed(first.values()), True)
    if not targets:
        raise CliError("there is nothing to read; name an address or a subnet, such as 192.168.1.0/24")
    found = scan_targets(targets, nodes, partial(_credentials, options, stack)) if stack else scan_targets(targets)
    if options.output == "json":
        print_verbatim(json.dumps(_report(found, nodes), indent=2))  # in ASCII, so no text controls a terminal
    elif found.machines:
        names = {address: str(node["name"]) for address, node in nodes.items()}
        print_result("\n".join(format_machines(found.machines, names)))
    if not found.machines:
        hint = with_local_network_hint("boot the machines from a Talos ISO, and check their addresses")
        raise CliError(f"no machine was read; {hint}")
    is_complete = True
    if stack and options.write:
        is_complete = write_machines(stack, found.machines, options.role or "worker", named, ask_for_disk)
    return 0 if is_complete and not any(targets[item.address] or item.address in nodes for item in found.unread) else 2


def _stack(options: DiscoverOptions) -> StackFile | None:
    """Return the selected stack. Reading named addresses needs none, not even a project."""
    is_named = options.stack or options.project or os.environ.get("PULUMI_STACK")
    if options.targets and not (is_named or options.write or options.boot):
        try:
            selected_stack_ref(options)
        except CliError:
            return None
    return selected_stack(options)


def _credentials(options: DiscoverOptions, stack: StackFile) -> Sequence[Credentials]:
    if options.talosconfig:
        return [running_configs.read_talosconfig(options.talosconfig)]
    deployed = stack_state.read(stack)
    return deployed.candidate_credentials or [deployed.credentials]


def _report(found: Scan, nodes: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
    return {
        "machines": [{"node": nodes.get(it.address, {}).get("name"), **it.record()} for it in found.machines],
        "unread": [{"address": item.address, "reason": item.reason} for item in found.unread],
    }
