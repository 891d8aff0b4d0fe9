"""Ask Talos at a node's address which VM it runs in, before an import or a change takes a VM for that node."""

import asyncio
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

import pulumi

from talos_stacks.clients.talos import Client, Credentials, TalosError
from talos_stacks.clients.talos.errors import WrongMachineError
from talos_stacks.clients.talos.hardware import read_identity, read_instance_id
from talos_stacks.findings import NOTHING, Finding
from talos_stacks.lifecycle.health.polling import COMMAND_PROBE, NODE_PROBE
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Node, Topology

from ..runtime.sdk import is_dry_run
from ..runtime.unknown import await_known


@dataclass(frozen=True)
class MachineReport:
    """What a machine says about itself, in lowercase. ``error`` says why the node gave no answer."""

    uuid: str = ""
    """The SMBIOS UUID."""
    instance_id: str = ""
    """The ID that the cloud's metadata gives it."""
    error: str = ""


class MachineReports:
    """Queries the machines of one update. A preview has no credentials, and contacts no node."""

    def __init__(
        self,
        topology: Topology,
        machines: Collection[str],
        deployed: DeployedState,
        credentials: pulumi.Output[Credentials],
    ) -> None:
        """``machines`` names the nodes that have a VM in the state."""
        self.topology = topology
        self.importing = [node for node in topology.nodes if node.is_imported and node.name not in machines]
        """The nodes whose VMs this update imports."""
        self._addresses, self._credentials = deployed.locations, credentials

    async def read(self, nodes: Iterable[Node]) -> dict[str, MachineReport]:
        """Return the report of each node by name, or no report in a preview."""
        nodes = [node.at_address(self._addresses.get(node.name, str(node.address))) for node in nodes]
        if not nodes or is_dry_run():
            return {}
        credentials = await await_known(self._credentials)
        importing = {node.name for node in self.importing}
        queries = (query_machine(node, credentials, is_importing=node.name in importing) for node in nodes)
        return {node.name: report for node, report in zip(nodes, await asyncio.gather(*queries), strict=True)}

    def unanswered(self, node: Node, report: MachineReport) -> Finding:
        """Return the error for an import whose node gave no report."""
        message = f"cannot be checked, because {node.name} does not say which VM it runs in: {report.error}"
        hint = "make the node reachable, or leave it out for now"
        if self.topology.platform.port_forward_mode is True:  # this update would create the forwards only afterward
            hint = "set platform.talosApi.open to during-up until the import has finished"
        return Finding.at((*self.topology.place_of(node), "adopt"), NOTHING, message, hint)

    async def require_servers(self, server_ids: Mapping[str, str]) -> None:
        """Raise ``pulumi.RunError`` unless each node in ``importing`` runs on the cloud's server with its ID.

        Talos has the server's ID from the cloud's metadata (platform/openstack and platform/scaleway in its runtime).
        """
        errors = []
        for name, report in (await self.read(self.importing)).items():
            node, server_id = self.topology.node(name), server_ids[name]
            location = (*self.topology.place_of(node), "adopt")
            if report.error:
                errors.append(self.unanswered(node, report))
            elif server_id.lower() in (report.instance_id, report.uuid):
                continue
            elif self.topology.talos_platform_of(node) == "nocloud":
                # Scaleway's nocloud image may not learn the ID. Rejecting it would leave a lost state unrecoverable.
                pulumi.log.warn(f"could not check whether {name} runs on {server_id}: the nocloud image does not say")
            elif report.instance_id:
                message = f"is not the server of {name}, because Talos at {node.address} runs on {report.instance_id}"
                errors.append(Finding.at(location, server_id, message, "use that ID, or correct the node's address"))
            else:
                message = f"cannot be checked, because Talos at {node.address} has no ID from the cloud's metadata"
                hint = "correct the node's address, or add a new node instead if this one runs another platform's image"
                errors.append(Finding.at(location, server_id, message, hint))
        reject_import(errors)


def reject_import(errors: Iterable[Finding]) -> None:
    if lines := [f"  {error}" for error in errors]:
        raise pulumi.RunError("\n".join(["no VM was imported, because it may not be its node's:", *lines]))


async def query_machine(node: Node, credentials: Credentials, *, is_importing: bool) -> MachineReport:
    """Query one node. Only an import waits long, and believes a machine in maintenance mode, which has no config."""
    async with (COMMAND_PROBE if is_importing else NODE_PROBE).client_pool(credentials) as client_pool:
        try:
            client = await client_pool.client(node)
            await client.require_identity()
            return await _read(client)
        except TalosError as error:
            failure = MachineReport(error=error.message)
            if not is_importing or isinstance(error, WrongMachineError):
                return failure
        try:
            return await _read(await client_pool.anonymous(node))
        except TalosError:
            return failure


async def _read(client: Client) -> MachineReport:
    uuid, _ = await read_identity(client)
    return MachineReport(uuid.lower(), (await read_instance_id(client)).lower())
