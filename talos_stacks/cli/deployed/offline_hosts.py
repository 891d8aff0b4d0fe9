"""Refresh a stack and give up its VMs while Proxmox VE hosts are offline. Every function raises CliError."""

import os
from collections.abc import Collection, Iterator

from talos_stacks.cli.deployed.pulumi import as_cli_error, pulumi_stack
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.output.terminal import colorize
from talos_stacks.cli.output.wrapping import wrap
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.internal_variables import UNREACHABLE_VMS
from talos_stacks.pulumi_cli.shims import with_language_host
from talos_stacks.pulumi_cli.stack import combined_output
from talos_stacks.pulumi_state import StateIndex, urn_name
from talos_stacks.pulumi_state.host_outage import HostOutage, mark, marked_vms, unmark

NO_ROUTE = "HTTP 595"
"""Part of the provider's error if Proxmox VE cannot pass a request on to a host."""
_NEXT_STEP = (
    "HTTP 595 means that a Proxmox VE host is down or cut off. `talos-stacks up` holds its nodes until it returns, and"
    " offers to give up the VM of a node that retires, or that has another `host` and a free `vmId`"
    " (docs/how-to/proxmox.md#if-a-host-is-down)."
)


def next_steps(*errors: str) -> list[str]:
    """Return what to do, if one of the errors comes from a host that is down."""
    return [_NEXT_STEP] if any(NO_ROUTE in error for error in errors) else []


def fence_lines(outage: HostOutage) -> Iterator[str]:
    """Yield the step that ends a rebuild, which only root can take. Each command has a line of its own."""
    if not outage.fences:
        return
    yield ""
    yield colorize("ACTION REQUIRED: keep the VMs that are given up from starting", "red")
    yield wrap(
        "When its host returns, such a VM starts with its node's address and credentials, and runs the node's pods a"
        " second time. Proxmox VE's API cannot prevent that. Run this now, as root on a host that is online:"
    )
    for command in outage.fences.values():
        yield f"  {command}"


def unreachable_environment(urns: Collection[str]) -> dict[str, str]:
    """Return the variable that tells the program which VMs a refresh could not read."""
    return {UNREACHABLE_VMS: " ".join(sorted(map(urn_name, urns)))}


def exclusion_flags(state: StateIndex, urns: Collection[str]) -> list[str]:
    """Return the options that leave out these VMs, and their hosts' files, which a refresh would take as deleted."""
    hosts = {resource.outputs.get("nodeName") for resource in state if resource.urn in urns}
    files = [item.urn for item in state if item.kind == "File" and item.inputs.get("nodeName") in hosts]
    return [word for urn in (*urns, *files) for word in ("--exclude", urn)]


def refresh_without(stack: StackFile, state: StateIndex, urns: Collection[str]) -> StateIndex:
    """Refresh all but these VMs, and return the new state. With --exclude, an update itself would be a partial one."""
    target = pulumi_stack(stack)
    environment = with_language_host(os.environ, target.executable)
    result = target.run("refresh", "--yes", "--skip-preview", *exclusion_flags(state, urns), environment=environment)
    if result.returncode:
        output = combined_output(result)
        raise CliError("\n".join([output, *next_steps(output), f"no node was changed in {stack.name}"]))
    with as_cli_error():
        return StateIndex.of_deployment(target.deployment())


def give_up(stack: StackFile, outage: HostOutage) -> None:
    """Let the next update drop the resources that the user has agreed to give up."""
    if outage.urns:
        target = pulumi_stack(stack)
        with as_cli_error():
            deployment = target.deployment()
            mark(deployment, outage)
            target.import_state(deployment)


def revoke_unused_consent(stack: StackFile, state: StateIndex) -> StateIndex:
    """Undo ``give_up`` for the VMs that are still in the state, whose hosts may be back. Return the new state."""
    if not marked_vms(state):
        return state
    target = pulumi_stack(stack)
    with as_cli_error():
        deployment = target.deployment()
        unmark(deployment)
        target.import_state(deployment)
        return StateIndex.of_deployment(target.deployment())
