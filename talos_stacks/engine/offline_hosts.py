"""Refresh a stack without the VMs on Proxmox VE hosts that are down."""

from collections.abc import Collection, Sequence

from talos_stacks.core.internal_variables import UNREACHABLE_VMS
from talos_stacks.engine.errors import PulumiError
from talos_stacks.engine.stack import PulumiStack, combined_output
from talos_stacks.state import StateIndex, urn_name
from talos_stacks.state.host_outage import MANUAL

NO_ROUTE = "HTTP 595"
"""Part of the provider's error if Proxmox VE cannot pass a request on to a host."""
_NEXT_STEP = (
    "HTTP 595 means that a Proxmox VE host is down or cut off. `talos-stacks up` holds its nodes until it returns, and"
    " offers to give up the VM of a node that retires, or that has another `host` and a free `vmId`"
    f" ({MANUAL})."
)


def next_steps(*errors: str) -> list[str]:
    """Return what to do, if one of the errors comes from a host that is down."""
    return [_NEXT_STEP] if any(NO_ROUTE in error for error in errors) else []


def unreachable_environment(urns: Collection[str]) -> dict[str, str]:
    """Return the variable that tells the program which VMs a refresh could not read."""
    return {UNREACHABLE_VMS: " ".join(sorted(map(urn_name, urns)))}


def exclusion_flags(state: StateIndex, urns: Collection[str]) -> list[str]:
    """Return the options that leave out these VMs, and their hosts' files, which a refresh would take as deleted."""
    hosts = {resource.outputs.get("nodeName") for resource in state if resource.urn in urns}
    files = [item.urn for item in state if item.kind == "File" and item.inputs.get("nodeName") in hosts]
    return [word for urn in (*urns, *files) for word in ("--exclude", urn)]


def refresh_without(stack: PulumiStack, exclusions: Sequence[str]) -> None:
    """Refresh and save the state, with the result of ``exclusion_flags``. Raises PulumiError."""
    result = stack.run("refresh", "--yes", "--skip-preview", *exclusions)
    if result.returncode:
        output = combined_output(result)
        raise PulumiError("\n".join([output, *next_steps(output), f"no node was changed in {stack.name}"]))
