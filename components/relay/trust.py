"""Send a machine config to a node, over a verified connection unless its machine is expected to be new.

Anyone on the network path can pose as such a machine, so nothing that the machine itself says counts here.
"""

from talos_stacks.clients.talos import ApplyMode, Code, Credentials, TalosError
from talos_stacks.clients.talos.errors import NEEDS_REBOOT
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.lifecycle.health.conditions import in_maintenance
from talos_stacks.lifecycle.health.installation import UNVERIFIED, may_reconfigure, reconfigure_hint
from talos_stacks.lifecycle.health.polling import WaitOptions, label
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.state.blank_machines import blank_machines
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Node, Topology
lazy from talos_stacks.lifecycle.health.unmet import Unknown
lazy from talos_stacks.lifecycle.node.open_records import nodes_by_address

_UNPARSABLE = "failed to parse config"
"""Before Talos 1.13, maintenance mode sends this rejection with the code UNKNOWN."""


def may_find_running_nodes(topology: Topology, state: DeployedState) -> bool:
    """Return whether this is the first update of a stack with the secrets of an existing Talos cluster."""
    return state.kubeconfig is None and state.is_import(topology) and not topology.migration


def is_importing(topology: Topology, state: DeployedState) -> bool:
    """Return whether this is the first update of a stack whose nodes are meant to run as a Talos cluster already."""
    return may_find_running_nodes(topology, state) and topology.bootstrap_given is None


class NodeTrust:
    """Tells the nodes that were never configured, or that the user replaces, from all others."""

    def __init__(self, topology: Topology, state: DeployedState) -> None:
        self._topology = topology
        self._state = state
        self.replaced = {*(state.replaced_nodes - state.rejoining_nodes), *state.new_machines}
        """The nodes that have a new machine, or whose old one has left the cluster. It grows during an update."""
        # By address, because a renamed node keeps its machine. So does a node that moves.
        self._configured = {applied.address for applied in state.nodes.values() if applied.resource.exists}
        members = (node for node in topology.nodes if state.is_bootstrapped and node.name in state.nodes)
        self._configured.update(str(node.address) for node in members if state.nodes[node.name].resource.exists)
        self._configured -= {state.nodes[name].address for name in state.uninstalled}
        is_first_update = state.kubeconfig is None
        self._is_recovering = is_first_update and topology.bootstrap_given is not None
        self._is_importing = is_importing(topology, state)

    def is_unconfigured(self, node: Node) -> bool:
        """Return whether the state and the user give no reason to expect a configured machine at the node's address."""
        if node.name in self.replaced or may_reconfigure(node.name):
            return True
        # During an import, the state does not know yet which machines run the cluster.
        is_imported = self._is_importing and node.name not in blank_machines(self._topology, ())
        return str(node.address) not in self._configured and not is_imported

    async def allows_unverified(self, node: Node, credentials: Credentials) -> bool | None:
        """Return whether the node may get its config without verification, or None if that is not known yet."""
        if node.name in self.replaced or may_reconfigure(node.name):
            return True
        if not self.is_unconfigured(node):
            return False
        # An interrupted update may have configured the node without recording it. A snapshot has old Nodes.
        if node.name in self._state.memberships and self._state.is_bootstrapped and not self._is_recovering:
            return await self._is_unregistered(node, credentials)
        return True

    async def _is_unregistered(self, node: Node, credentials: Credentials) -> bool | None:
        nodes = await nodes_by_address([NodeRef.of(peer) for peer in self._topology.controlplanes], credentials)
        if isinstance(nodes, Unknown):
            return None
        registered = nodes.get(str(node.address))
        return registered is None or registered.is_foreign


async def apply_config(node: Node, config: str, mode: ApplyMode, credentials: Credentials, trust: NodeTrust) -> None:
    """Try once to apply a config. Raises TalosError, with the code INVALID_ARGUMENT if a retry is pointless.

    Talos quotes the config in a rejection, secrets included. The error does not.
    """
    async with WaitOptions().client_pool(credentials) as client_pool:
        try:
            await (await client_pool.client(node)).apply(config, mode=mode)
            return
        except TalosError as error:
            if NEEDS_REBOOT in error.message:
                hint = "set rollout.applyMode to auto or staged, or revert the change that needs a reboot"
                raise TalosError(node.name, Code.INVALID_ARGUMENT, f"this change {NEEDS_REBOOT}", hint=hint) from None
            if error.code is not Code.UNAUTHENTICATED or not await in_maintenance(client_pool, node):
                raise
        if not (is_allowed := await trust.allows_unverified(node, credentials)):
            code = Code.UNAVAILABLE if is_allowed is None else Code.INVALID_ARGUMENT
            raise TalosError(label(node), code, f"{UNVERIFIED}, so it got no config", hint=reconfigure_hint(node.name))
        await _apply_first_config(client_pool, node, config)


async def _apply_first_config(client_pool: ClientPool, node: Node, config: str) -> None:
    """Apply a config in the mode `auto`, whatever `rollout.applyMode` is.

    Up to Talos 1.12, maintenance mode rejects `no_reboot` and `staged`. Later it accepts `staged` and never boots.
    """
    try:
        await (await client_pool.anonymous(node)).apply(config)
    except TalosError as error:
        if error.message.startswith(_UNPARSABLE):
            raise TalosError(node.name, Code.INVALID_ARGUMENT, error.message) from None
        raise
