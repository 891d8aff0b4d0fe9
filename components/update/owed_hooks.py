"""Give the user's hooks what they need, and see to it that an update runs those that it owes, however it ends."""

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

import pulumi
from pulumi.runtime import settings
from pulumi.runtime.proto.resource_pb2_grpc import ResourceMonitorStub

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.core.errors import PulumiError
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.hooks.spec import Hooks, Result, Supplies
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node.task_inputs import hooks_of, stored_supplies
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.project.secret_files import SecretFileError, read_secret_file
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Topology
lazy from talos_stacks.engine.engine import engine_processes
lazy from talos_stacks.engine.hook_keeper import Handover, HookKeeper
lazy from talos_stacks.lifecycle.hooks import this_run

from ..inputs.project_folder import project_folder
from ..rollout.context import log_progress
from ..runtime.messages import as_run_error
from ..runtime.registry import current_program
from ..runtime.sdk import at_end_of_run, is_dry_run, is_inline_program, when_interrupted


def hook_supplies(topology: Topology, config: pulumi.Config, state: DeployedState) -> pulumi.Output[str] | None:
    """Return the text of the `Supplies`, as a secret, or None if the stack has never had a hook."""
    hooks, stored = hooks_of(topology), stored_supplies(state.resources)
    if not (hooks or stored.remembered):
        return None
    folder = project_folder()

    def to_text(values: Mapping[str, Any]) -> str:
        with as_run_error(SecretFileError):
            secrets = {name: read_secret_file(value, folder) or value for name, value in values.items() if value}
        return stored.including(hooks, secrets).text

    found = {name: config.get_secret(name) for name in hooks.secrets.values()}
    return pulumi.Output.secret(pulumi.Output.from_input(found).apply(to_text))


class OwedHooks:
    """The end of this update's hooks, if it fails or is stopped. An update that succeeds ends them itself."""

    def __init__(self, hooks: Hooks, keeper: HookKeeper | None) -> None:
        """Without a keeper, the program ends the hooks itself."""
        self._hooks = hooks
        self._keeper = keeper
        self._handover: Handover | None = None
        self._is_changing: Callable[[str], bool] = lambda _: False
        self._is_paused: Callable[[], bool] = lambda: False
        at_end_of_run(self._end)
        if keeper:
            when_interrupted(partial(keeper.send, Result.INTERRUPTED))

    def follow(self, control_planes: Iterable[Addressable], credentials: Credentials) -> None:
        """Note how the cluster is reached from now on."""
        self._handover = Handover(self._hooks, tuple(map(NodeRef.of, control_planes)), credentials)
        if self._keeper:
            self._keeper.send(self._handover)

    def follow_state(self, state: DeployedState) -> None:
        """Reach the cluster as the state describes it, by the present routes."""
        names = [name for name, node in state.nodes.items() if node.is_controlplane]
        if names and state.talos_cas:
            self.follow((NodeRef(name, state.locations[name]) for name in names), admin_candidates(state)[0])

    def watch(self, is_changing: Callable[[str], bool], is_paused: Callable[[], bool]) -> None:
        """Note how to tell whether a node is changing, and whether the update has stopped only at its time limit."""
        self._is_changing = is_changing
        self._is_paused = is_paused

    async def _end(self) -> None:
        result = Result.INTERRUPTED if self._is_paused() else Result.FAILED
        if self._keeper is None and self._handover:
            await self._handover.gate(WaitOptions(report=log_progress)).abandon_rollout(self._is_changing, result)
        elif self._keeper and result is Result.INTERRUPTED:
            self._keeper.send(result)


async def prepare_hooks(topology: Topology, config: pulumi.Config, state: DeployedState) -> OwedHooks | None:
    """Call this before the first node changes. Return None if no hook can begin. Raises ``pulumi.RunError``."""
    if is_dry_run():
        return None
    if supplies := hook_supplies(topology, config, state):
        this_run.supply(Supplies.parse(await supplies.future() or ""))
    hooks, log = hooks_of(topology), current_program().log
    if not hooks:
        return None
    keeper = None
    # Pulumi neither kills an inline program nor reads its stderr.
    if log and isinstance(settings.get_monitor(), ResourceMonitorStub) and not is_inline_program():
        with as_run_error(PulumiError):
            keeper = HookKeeper(engine_processes(pulumi.get_stack()), log)
    owed = OwedHooks(hooks, keeper)
    owed.follow_state(state)
    return owed
