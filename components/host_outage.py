"""Let an update give up VMs on offline hosts only if the user has confirmed it, and their nodes are really down."""

from collections.abc import Collection, Iterator, Sequence

import pulumi

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.deployed.state import DeployedState
from talos_stacks.findings import join_names
from talos_stacks.health.conditions import in_maintenance
from talos_stacks.health.probes import QUICK_PROBE
from talos_stacks.program_report import ProgramReport, is_report_requested, send
from talos_stacks.pulumi_state import Resource, StateIndex
from talos_stacks.pulumi_state.host_outage import HostOutage, marked_vms
from talos_stacks.topology import Node, Topology

from .rollout.etcd_backup import admin_candidates


def report_outage(outage: HostOutage) -> None:
    """Report the outage, and log its cautions. A command shows those of its preview itself."""
    send(ProgramReport(outage=outage))
    if not (is_report_requested() and pulumi.runtime.is_dry_run()):
        for caution in outage.cautions:
            pulumi.log.warn(caution)


def require_confirmation(
    outage: HostOutage, topology: Topology, resources: Sequence[Resource], replaced: Collection[str]
) -> None:
    """Raise ``pulumi.RunError`` in an update unless the state has marked exactly the VMs that it gives up."""
    state = StateIndex(resources)
    errors = list(_confirmation_errors(outage, state, {node.name for node in topology.nodes} - set(replaced)))
    if errors and not pulumi.runtime.is_dry_run():
        hint = f"run `talos-stacks up --stack {pulumi.get_stack()}`, which shows the plan and asks"
        raise pulumi.RunError(f"nothing was changed: {'; '.join(errors)}; {hint}")


def _confirmation_errors(outage: HostOutage, state: StateIndex, staying: Collection[str]) -> Iterator[str]:
    marked = {resource.urn for resource in state if resource.is_retained}
    if unmarked := [resource for resource in state if resource.urn in outage.urns and resource.urn not in marked]:
        names = join_names([f"{resource.kind} {resource.name}" for resource in unmarked])
        yield f"an offline host has {names}, which this update can only give up"
    for vm in marked_vms(state):
        if vm.name not in outage.given_up and vm.name not in staying:
            yield f"the VM of {vm.name} was to be given up, but its host is no longer known to be offline"


async def require_silence(outage: HostOutage, topology: Topology, deployed: DeployedState) -> None:
    """Raise ``pulumi.RunError`` if a VM that is to be rebuilt still runs. Its successor would share its address."""
    if not deployed.talos_cas:
        return
    errors = []
    for node in topology.nodes:
        if host := outage.given_up.get(node.name):
            old = node.at_address(deployed.locations.get(node.name, str(node.address)))
            if await _answers(old, admin_candidates(deployed)[0]):
                errors.append(
                    f"{node.name} still answers at {old.address}, so {host} is only cut off from the Proxmox cluster;"
                    f" repair that, or power off {host} or the VM before you rebuild the node"
                )
    if errors:
        raise pulumi.RunError("\n".join([*errors, "nothing was changed"]))


async def _answers(node: Node, credentials: Credentials) -> bool:
    async with QUICK_PROBE.client_pool(credentials) as client_pool:
        try:
            await (await client_pool.client(node)).version()
        except TalosError:
            return await in_maintenance(client_pool, node)
    return True
