"""`talos-stacks discover`: read the hardware of booted machines, and write their nodes into the stack file."""

import os
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any
lazy import json
lazy from pathlib import Path

import click

from talos_stacks.cli.decorators import SINGLE_STACK, command, output_option, stack_option, talosconfig_option
from talos_stacks.cli.options import Options, selected_stack, selected_stack_ref
lazy from talos_stacks.cli.commands.discover.machine import DiscoveredMachine, format_machines, plain
lazy from talos_stacks.cli.commands.discover.nodes import (
    complete,
    names_by_address,
    nodes_by_address,
    public_addresses,
    read_known,
    records_by_node,
    without_other_machines,
)
lazy from talos_stacks.cli.commands.discover.scan import Scan, boot_new_servers, parse_targets, scan_targets
lazy from talos_stacks.cli.commands.discover.settings import ask_for_disk
lazy from talos_stacks.clients.talos import Credentials, address_map
lazy from talos_stacks.core.console.terminal import print_progress, print_result, print_verbatim, warn
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.core.macos_hints import with_local_network_hint
lazy from talos_stacks.engine import labs, stack_state
lazy from talos_stacks.engine.cluster import running_configs
lazy from talos_stacks.engine.stack_file import StackFile, read
lazy from talos_stacks.engine.workspace.editing import save_cluster
lazy from talos_stacks.findings import join_names
lazy from talos_stacks.migration.yaml_writer import Blank
lazy from talos_stacks.project.inventory import file_name
lazy from talos_stacks.project.write_files import write_inventory
lazy from talos_stacks.topology import TopologyError, load
lazy from talos_stacks.topology.node_ranges import mapping
lazy from talos_stacks.topology.role import ROLES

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


def without_blanks(value: Any, *, placeholders: bool = False) -> Any:
    """Replace each blank with null, or with its placeholder."""
    if isinstance(value, Mapping):
        return {key: without_blanks(item, placeholders=placeholders) for key, item in value.items()}
    if isinstance(value, list):
        return [without_blanks(item, placeholders=placeholders) for item in value]
    return (value.placeholder if placeholders else None) if isinstance(value, Blank) else value


def patched_roles(patches: Path) -> set[str]:
    """Return the built-in roles that the patches treat by name, in a folder or perhaps in a template."""
    templates = (path.read_bytes() for path in patches.rglob("*.j2") if path.is_file())
    has_comparison = any(re.search(rb"\.role\s*(==|!=|(not )?in\b)", text) for text in templates)
    return {role for role in ROLES if has_comparison or (patches / "role" / role).exists()}


def write_cluster(stack: StackFile, cluster: Mapping[str, Any]) -> bool:
    """Set the values in which ``cluster`` differs from the stack file, and return whether there are any.

    Raises CliError or StackFileError, and leaves the file alone, unless it reads back as exactly those changes.
    """
    cluster = without_blanks(cluster)
    if cluster == stack.cluster:
        return False
    save_cluster(stack, cluster)
    return True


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
        _check_writable(stack, options.role or "worker")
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
    is_complete = _write(stack, found.machines, options.role or "worker", named) if stack and options.write else True
    return 0 if is_complete and not any(targets[item.address] or item.address in nodes for item in found.unread) else 2


def _stack(options: DiscoverOptions) -> StackFile | None:
    """Return the selected stack. Reading named addresses needs none, not even a project."""
    is_named = options.stack or options.project or os.environ.get("PULUMI_STACK")
    if options.targets and not (is_named or options.write or options.boot):
        try:
            if not selected_stack_ref(options).path.exists():
                return None
        except CliError:
            return None
    return selected_stack(options)


def _check_writable(stack: StackFile, role: str) -> None:
    cluster, name = mapping(stack.cluster), stack.path.name
    if mapping(cluster.get("platform")).get("kind") != "bare-metal":
        raise CliError(f"--write needs `platform.kind: bare-metal` in {name}; other platforms create their machines")
    if not isinstance(cluster.get("nodes") or [], list):
        raise CliError(f"nodes in {name} is not a list; see `talos-stacks check --stack {stack.name}`")
    if role not in (roles := [*ROLES, *mapping(cluster.get("roles"))]):
        raise CliError(f"--role {role}: {name} has no such role; use {join_names(roles, conjunction='or')}")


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


def _write(stack: StackFile, machines: Sequence[DiscoveredMachine], role: str, named: Collection[str]) -> bool:
    """Update the stack file and the inventory. Return whether nothing is left to correct."""
    known = read_known(stack)
    machines, unexpected = without_other_machines(stack, machines, known, named)
    by_address = {it: known[name] for it, name in names_by_address(stack.cluster).items() if name in known}
    roles = {machine.address: role for machine in machines}
    result = complete(
        stack.cluster, machines, roles, ask_for_disk, inventory=by_address, patched_roles=patched_roles(stack.patches)
    )
    is_changed = write_cluster(stack, result.cluster)
    write_inventory(stack, known | records_by_node(result.cluster, machines))
    if labs.is_inside_lab(stack):
        warn("these machines are simulated; do not deploy these values to real ones")
    for line in (*result.warnings, *result.problems, *unexpected):
        warn(line)
    added = f", and added {join_names(result.added)}" if result.added else ""
    print_progress(f"updated {stack.path.name}{added}" if is_changed else f"{stack.path.name} is unchanged")
    print_progress(f"saved the hardware in {file_name(stack.name)}")
    return not (result.problems or unexpected) and _is_valid(stack)


def _is_valid(stack: StackFile) -> bool:
    written = read(stack.name, stack.folder)
    try:
        load(written.cluster)
    except TopologyError as error:
        for finding in error.findings:
            warn(plain(written.format_findings([finding])))
        return False
    return True
