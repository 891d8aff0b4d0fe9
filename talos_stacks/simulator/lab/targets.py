"""The invariants about whom a command may touch: only its own stack's cluster, and only the node that it names.

The commands do not know about the lab. It sees them in its backend, where each holds the lock of its stack.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from talos_stacks.core import tokens
from talos_stacks.engine import processes
from talos_stacks.engine.lock_holders import holders_in_files
from talos_stacks.engine.statefiles import StateFiles
from talos_stacks.project import PROJECT
from talos_stacks.simulator.journal import Entry, Journal, JournalEvent
from talos_stacks.simulator.networking.namespace import ancestors
from talos_stacks.simulator.run import Run

OTHER_STACK = "a write to the cluster of another stack"
NOT_NAMED = "an erasure that the command did not name"

_ERASING_CALLS = ("Reset", "BlockDeviceWipe")
_COMMAND_LINE = re.compile(r"\S*python\S* (?:-P )?(?:-m talos_stacks\.cli|\S*talos-stacks) (?:etcd )?(\S+)(.*)")
_ERASE_ONE_NODE = ("reset", "wipe", "rejoin")
_ERASE_NOTHING = ("recover", "reboot", "defragment")


@dataclass(frozen=True)
class _Operation:
    """A running holder of a stack's lock. ``command`` is empty if no `talos-stacks` command has started it."""

    stack: str
    command: str
    arguments: frozenset[str]


class TargetInvariants:
    """Records a ``violation`` for a write that none of the running operations may have made.

    A machine belongs to each stack whose state has its cluster name and its hostname. A write while no stack is locked
    is the user's own, and is not judged. Such a shutdown is recorded as planned, for the other invariants.
    """

    def __init__(self, journal: Journal, run: Run) -> None:
        """Watch all later journal entries."""
        self._journal = journal
        self._run = run
        self._hostnames: dict[str, str] = {}
        journal.watch(self._handle_entry)

    def _handle_entry(self, entry: Entry) -> None:
        machine, event = entry["machine"], entry["event"]
        if event == JournalEvent.CONFIGURATION:
            self._hostnames[machine] = entry["hostname"]
        elif event in (JournalEvent.MAINTENANCE, JournalEvent.DELETED):
            self._hostnames.pop(machine, None)
        elif entry.get("writes") and entry["hostname"]:
            self._on_write(entry)

    def _on_write(self, entry: Entry) -> None:
        machine, hostname = entry["machine"], entry["hostname"]
        stacks = [self._run.stack, *self._run.settings().get("guests", ())]  # a foundation has no nodes
        operations = [operation for stack in stacks for operation in self._operations_on(stack)]
        if not operations:
            if entry["method"] == "Shutdown":
                self._journal.record(JournalEvent.PLANNED_SHUTDOWN, machine)
            return
        locked = {operation.stack for operation in operations}
        owners = [stack for stack in stacks if stack not in locked and self._has_node(stack, entry)]
        if owners and not any(self._has_node(stack, entry) for stack in locked):
            self._journal.violation(OTHER_STACK, machine, stacks=sorted(locked), belongs_to=owners)
        if entry["method"] in _ERASING_CALLS and not any(self._may_erase(it, hostname) for it in operations):
            self._journal.violation(NOT_NAMED, machine, hostname=hostname, command=operations[0].command)

    def _may_erase(self, operation: _Operation, hostname: str) -> bool:
        """A node may have another name than its hostname, so only the name of another machine is a wrong one."""
        if operation.command in _ERASE_ONE_NODE:
            return hostname in operation.arguments or operation.arguments.isdisjoint(self._hostnames.values())
        return operation.command not in _ERASE_NOTHING

    def _has_node(self, stack: str, receiver: Entry) -> bool:
        """Return whether URNs in a stack's state end with the cluster name and the hostname of a write's receiver."""
        try:
            state = (self._run.folder / "state/.pulumi/stacks" / PROJECT / f"{stack}.json").read_text(encoding="utf-8")
        except FileNotFoundError:
            return False
        return f'{tokens.CLUSTER}::{receiver["cluster_name"]}"' in state and f'::{receiver["hostname"]}"' in state

    def _operations_on(self, stack: str) -> Iterator[_Operation]:
        for holder in holders_in_files(StateFiles(self._run.backend, stack).locks()):
            if holder.pid and processes.is_running(holder.pid):
                yield _operation_of(stack, holder.pid)


def _operation_of(stack: str, pid: int) -> _Operation:
    """Describe the nearest `talos-stacks` command that is this process or has started it."""
    for ancestor in ancestors(pid):
        if match := _COMMAND_LINE.match(processes.command_line(ancestor)):
            return _Operation(stack, match[1], frozenset(match[2].split()))
    return _Operation(stack, "", frozenset())
