"""Decide what an update stores before it changes a node, and whether it has finished (ADR 69)."""

from collections.abc import Awaitable, Callable, Mapping, Set
from dataclasses import replace

from talos_stacks.clients.talos import Credentials
from talos_stacks.deployed.catch_up import catch_up
from talos_stacks.deployed.pending import PendingChanges
from talos_stacks.deployed.state import Ahead, DeployedState
from talos_stacks.findings import join_names
from talos_stacks.health.polling import Report, WaitOptions, warn
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.rollout.outcome import NodesInState, OutcomeCheck
from talos_stacks.program_report import ProgramReport, send
from talos_stacks.pulumi_state.begun_update import BegunUpdate, Targets
from talos_stacks.topology import Topology


def report_unverified(report: Report, problem: str) -> None:
    """Warn about what the end of an update could not check, and pass it on to the command's summary."""
    warn(report, f"not verified: {problem}")
    send(ProgramReport(unverified=[problem]))


class UpdateRecord:
    """The beginning and the end of one update. ``state`` has caught up, and ``configs`` are the desired ones."""

    def __init__(self, state: DeployedState, topology: Topology, configs: Mapping[str, str]) -> None:
        self._state = state
        self._topology = topology
        self._configs = configs
        self._held = {node.name for node in topology.held} & state.begun.targets.keys()
        self.leaving = state.memberships - {node.name for node in topology.nodes}
        """The nodes that this update removes."""

    def begin(self) -> BegunUpdate:
        """Return the targets of this update, and the earlier ones that a node may still have."""
        state = self._state
        open_nodes = state.ahead.nodes | state.ahead.unchecked | self._held | self._no_longer_leaving | self.leaving
        targets = dict(state.begun.only(open_nodes).targets)
        for name in self._changed_earlier - open_nodes:  # until an update finishes, however often this one fails
            targets[name] = Targets() if state.begun.targets[name].is_join else Targets([state.nodes[name].text])
        for name, config in self._configs.items():
            if name not in state.nodes:
                targets.setdefault(name, Targets())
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

    async def finish(
        self, credentials: Credentials, wait_options: WaitOptions, uncordon: Callable[[], Awaitable[object]]
    ) -> Set[str]:
        """Check the nodes once all have taken their steps, and warn about those that are not verified.

        Returns the nodes that the next update must query. Raises OperationError if own work is unfinished.
        """
        check = OutcomeCheck(self._topology, credentials, wait_options)
        await check.wait_for_members(self._no_longer_leaving - self._held)
        changed = self._changed_earlier
        known = NodesInState(changed, changed & self._state.begun.joining, self.leaving)
        for problem in await check.run(self._state.ahead.unchecked, uncordon, known):
            report_unverified(wait_options.report, problem)
        late = (await catch_up(self._expected_of_unchecked_nodes(), self._topology, credentials)).ahead
        if late.nodes:
            raise OperationError(
                f"{join_names(sorted(late.nodes))}: could not be checked when this update began, and still has"
                " changes of the update that did not finish; run `up` again"
            )
        return late.unchecked | self._held

    @property
    def _changed_earlier(self) -> Set[str]:
        """The nodes that have the config of an unfinished update. Pulumi has stored it even if their gates failed."""
        begun, applied = self._state.begun, self._state.nodes
        if not begun.is_unfinished:
            return set()
        return {
            name
            for name, targets in begun.targets.items()
            if name in applied and name in self._configs
            if targets.is_join or applied[name].text in targets.configs
        }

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
