"""Decide what an update stores before it changes a node, and whether it has finished."""

from collections.abc import Collection, Mapping, Set
from dataclasses import replace

from talos_stacks.clients.talos import Credentials
from talos_stacks.core.errors import OperationError
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.updates.catch_up import catch_up
from talos_stacks.lifecycle.updates.pending import PendingChanges
from talos_stacks.state.deployed import Ahead, DeployedState
from talos_stacks.state.update_records import BegunUpdate, ChangedNodes, Targets
from talos_stacks.topology import Topology


class UpdateRecord:
    """The beginning and the end of one update. ``state`` has caught up, and ``configs`` are the desired ones."""

    def __init__(self, state: DeployedState, topology: Topology, configs: Mapping[str, str]) -> None:
        self._state = state
        self._topology = topology
        self._configs = configs
        self._held = {node.name for node in topology.held} & state.begun.targets.keys()
        self.leaving = state.memberships - {node.name for node in topology.nodes}
        """The nodes that this update removes."""

    def begin(self, rejoining: Collection[str] = ()) -> BegunUpdate:
        """Return the targets of this update, and the earlier ones that a node may still have.

        ``rejoining`` names the nodes that it replaces. Like new ones, they may end up without a Node to annotate.
        """
        state = self._state
        open_nodes = state.ahead.nodes | state.ahead.unchecked | self._held | self._no_longer_leaving | self.leaving
        targets = dict(state.begun.only(open_nodes).targets)
        changed = state.changed
        for name in (changed.names & self._configs.keys()) - open_nodes:  # until an update has finished
            is_still_new = name in changed.new and self._configs[name] == state.nodes[name].text
            targets[name] = Targets() if is_still_new else Targets([state.nodes[name].text])
        for name, config in self._configs.items():
            if name not in state.nodes or name in rejoining:
                targets.setdefault(name, Targets())
            if name not in state.nodes:
                continue
            address = str(self._topology.node(name).address)
            if address != state.addresses[name]:
                targets[name] = targets.get(name, Targets()).adding(config, address)
            elif config != state.nodes[name].text or name in state.ahead.drift:
                targets[name] = targets.get(name, Targets()).adding(config)
        successors = {str(self._topology.node(name).address): config for name, config in self._configs.items()}
        for name in self.leaving:
            targets[name] = replace(targets.get(name, Targets()), is_leaving=True)
            if renamed := successors.get(state.addresses.get(name, "")):
                targets[name] = targets[name].adding(renamed)
        return BegunUpdate(targets, is_unfinished=True)

    @property
    def suspects(self) -> ChangedNodes:
        """The nodes that must be seen healthy before this update has finished, whatever their Nodes say."""
        changed = self._state.changed
        return ChangedNodes(changed.names | self._no_longer_leaving, changed.new | self._no_longer_leaving)

    async def finish(self, credentials: Credentials) -> Set[str]:
        """Return the nodes that the next update must query. Raises OperationError if one has unplanned changes."""
        late = (await catch_up(self._expected_of_unchecked_nodes(), self._topology, credentials)).ahead
        if late.nodes:
            raise OperationError(
                f"{join_names(sorted(late.nodes))}: could not be checked when this update began, and still has"
                " changes of the update that did not finish; run `up` again"
            )
        return late.unchecked | self._held

    @property
    def _no_longer_leaving(self) -> Set[str]:
        """The nodes that an unfinished update meant to remove, and that the files keep."""
        were_leaving = {name for name, targets in self._state.begun.targets.items() if targets.is_leaving}
        return were_leaving & (self._state.memberships - self.leaving)

    def _expected_of_unchecked_nodes(self) -> DeployedState:
        """Return the state that this update leaves, for the nodes that could not be checked when it began."""
        state = self._state
        nodes, releases, addresses = dict(state.nodes), dict(state.releases), dict(state.member_addresses)
        targets = {name: state.begun.targets[name] for name in state.ahead.unchecked}
        for name in targets:
            node = self._topology.node(name)
            if state.addresses[name] != str(node.address):  # This update has moved it.
                targets[name] = replace(targets[name], addresses=())
            nodes[name] = replace(nodes[name], text=self._configs[name])
            addresses[name] = str(node.address)
            if talos := PendingChanges(self._topology, state).desired_talos(node):
                releases[name] = talos
        begun = BegunUpdate(targets)
        return replace(state, nodes=nodes, releases=releases, member_addresses=addresses, begun=begun, ahead=Ahead())
