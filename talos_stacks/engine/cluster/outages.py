"""What the commands that take nodes down share: the lock, and the list of what will be lost."""

import hashlib
import tempfile
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from talos_stacks.core.console.terminal import print_progress, printable, warn
from talos_stacks.core.errors import CliError
from talos_stacks.core.progress import WARNING_PREFIX
from talos_stacks.engine import backend, locks
from talos_stacks.engine.cluster.context import ClusterContext, load_topology, run_async
from talos_stacks.engine.cluster.node_ports import reaching_nodes
from talos_stacks.engine.lock_holders import require_unlocked
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.engine.stack_lock import hold_stack_lock, remove_killed_command_locks
from talos_stacks.engine.stack_state import StackState, read_imported_secrets
from talos_stacks.engine.statefiles import can_read_locks
from talos_stacks.engine.tools import PULUMI, find_tool
from talos_stacks.lifecycle.hooks import command as hook_command
from talos_stacks.lifecycle.hooks import this_run
from talos_stacks.lifecycle.hooks.gate import HookGate
from talos_stacks.lifecycle.hooks.spec import Result, Supplies
from talos_stacks.lifecycle.node.losses import describe_erased_disks, describe_losses
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node.task_inputs import drain_guard_of, hooks_of, routes_during_moves, stored_supplies
from talos_stacks.lifecycle.rollout.outcome import OutcomeCheck
from talos_stacks.state.update_records import NONE_CHANGED
from talos_stacks.topology import KubeadmNode, Node


class CommandLock:
    """Keeps updates and other commands away from a cluster, as far as the backend allows. Raises CliError."""

    def __init__(
        self,
        context: ClusterContext,
        consequence: str = "nothing was changed",
        executable: Path | None = None,
        *,
        is_optional: bool = False,
    ) -> None:
        """Check that the lock is free, so that nobody confirms in vain. ``consequence`` ends that error.

        If the backend's lock ``is_optional``, another holder or a broken backend is only a warning.
        """
        self._is_optional = is_optional
        self._context, self._consequence = context, consequence
        executable = executable or find_tool(PULUMI)  # With --talosconfig, there may be no Pulumi.
        target = PulumiStack(executable, context.stack.name, context.stack.folder) if executable else None
        self._target = target if target and can_read_locks(target.backend_url()) else None
        if not self._target:
            name = context.stack.name
            print_progress(f"warning: only Pulumi can take this backend's lock; make sure that {name} has no update")
            return
        with self._unless_optional():
            remove_killed_command_locks(self._target)
            require_unlocked(self._target, consequence)

    @contextmanager
    def held(self) -> Iterator[Callable[[], None]]:
        """Hold the lock, and check the machines again. Yields a function that raises if an update has started."""
        context = self._context
        with self._locked() as check, hook_command.FOLDER.using(context.stack.folder):
            context.require_identities()
            _supply_hooks(context)
            try:
                yield check
            except BaseException as error:
                _end_hooks(context, Result.FAILED if isinstance(error, Exception) else Result.INTERRUPTED)
                raise
            _end_hooks(context, Result.SUCCEEDED)

    @contextmanager
    def _locked(self) -> Iterator[Callable[[], None]]:
        cluster = hashlib.sha256(self._context.credentials.ca).hexdigest()[:16]
        waiting = f"waiting for another command on {self._context.topology.name} to finish"
        local_lock = Path(tempfile.gettempdir(), f"talos-stacks-{cluster}.reboot")
        with locks.hold(local_lock, lambda: print_progress(waiting)), ExitStack() as held:
            yield self._take_stack_lock(held)

    def _take_stack_lock(self, held: ExitStack) -> Callable[[], None]:
        if self._target:
            with self._unless_optional():
                return held.enter_context(hold_stack_lock(self._target, self._consequence))
        return lambda: None

    @contextmanager
    def _unless_optional(self) -> Iterator[None]:
        try:
            yield
        except CliError as error:
            if not self._is_optional:
                raise
            warn(f"continuing without the stack's lock: {error}")
            self._target = None


def _supply_hooks(context: ClusterContext) -> None:
    """A secret that cannot be read is left out, so that it stops only a command that runs a hook."""
    hooks = hooks_of(context.topology)
    secrets: dict[str, str] = {}
    if hooks.secrets:
        with suppress(CliError):
            secrets = backend.secret_config(context.stack)
    # The state also has the secrets that a program of the user's own gets from elsewhere.
    stored = stored_supplies(context.state.resources) if context.state else Supplies()
    this_run.supply(stored.including(hooks, secrets))


def _end_hooks(context: ClusterContext, result: Result) -> None:
    """Run the hooks that a command still owes."""
    if this_run.own_entries():
        gate = HookGate(context.members, context.credentials, context.wait_options, hooks_of(context.topology))
        run_async(lambda: gate.abandon_rollout(result=result))


def hook_lines(context: ClusterContext) -> list[str]:
    """Return the lines that name the hooks of a command, before the user confirms it."""
    hooks = context.topology.rollout.hooks.describe()
    return ["These hooks run:", *(f"  {printable(hook)}" for hook in hooks)] if hooks else []


def loss_lines(
    context: ClusterContext,
    drained: Collection[str],
    erased: Collection[str] = (),
    old_addresses: Mapping[str, str] | None = None,
    kept: Collection[str] = (),
    *,
    is_repair: bool = False,
) -> list[str]:
    """Return the lines that warn of what is lost when these nodes are drained and erased, except for ``kept``.

    They also name the pods and VMs that stop a drain. None stops that of a repair.
    """
    topology = context.topology
    kubeadm = topology.migration.kubeadm.nodes if topology.migration else ()
    known: list[Node | KubeadmNode] = [*topology.nodes, *topology.retiring, *kubeadm]
    machines = {node.name: NodeRef.of(node) for node in known if node.name in drained}
    for name, address in (context.state.locations if context.state else {}).items():
        if name in drained and name not in context.arrived:
            machines[name] = NodeRef(name, address)
    moving = old_addresses or {}
    # After an interrupted move, a control plane may have its new address already.
    servers = [*context.members, *(NodeRef.of(node) for node in topology.controlplanes if node.name in moving)]
    guard = None if is_repair else drain_guard_of(topology)
    with routes_during_moves(topology, moving):
        return run_async(
            lambda: describe_losses([*machines.values()], erased, servers, context.credentials, kept, guard)
        )


def warn_about_erased_disks(
    context: ClusterContext, erased: Collection[str], kept: Mapping[str, Collection[str]] | None = None
) -> None:
    """Name the step that Longhorn needs, now that a command has erased these nodes, except for their ``kept``."""
    for message, hint in run_async(lambda: describe_erased_disks(context.members, context.credentials, erased, kept)):
        warn(f"{message}; {hint}")


def find_open_work(context: ClusterContext, *, besides: str = "") -> CliError | None:
    """Return the error with which a command must end once it has printed its result. Call this under the lock.

    ``besides`` is a node that the command has reset. Its entries are left to the update that configures it again.
    """
    changed = context.state.unproven if context.state else NONE_CHANGED
    changed = replace(changed, names=changed.names - {besides})
    check = OutcomeCheck(context.topology, context.credentials, context.wait_options, changed)
    try:
        run_async(lambda: check.repeat_gates(is_partial=True))
        run_async(lambda: check.require_nothing_open(besides))
    except CliError as error:
        _end_hooks(context, Result.FAILED)
        return error
    return None


def stack_loss_lines(
    stack: StackFile,
    state: StackState,
    drained: Collection[str],
    *,
    erased: Collection[str],
    old_addresses: Mapping[str, str],
) -> list[str]:
    """Return the ``loss_lines`` of an update. A failure does not stop the command."""
    try:
        topology = load_topology(state.deployed_stack())
        deployed = state.decrypt_if_possible()
        if deployed is None and topology.migration:  # Its first update has yet to put the secrets into the state.
            with suppress(CliError):  # The update reports missing secrets, and only a lab's program has the lab's.
                deployed = read_imported_secrets(stack, topology)
            if deployed is None:
                return []
        deployed = deployed or state.decrypt()
        with reaching_nodes(stack, topology):
            context = ClusterContext.of(stack, topology, deployed)
            return loss_lines(context, drained, erased, old_addresses)
    except CliError as error:
        return [f"{WARNING_PREFIX}it is unknown which pods and local volumes will be lost: {error}"]
