"""Hooks for the cluster in memory, whose virtual time a real process would outlast."""

from functools import reduce
from itertools import count

from talos_stacks.core import run_log
from talos_stacks.lifecycle.hooks import command, entries, this_run
from talos_stacks.lifecycle.hooks.gate import HookGate
from talos_stacks.lifecycle.hooks.spec import Hook, Hooks, Supplies
from talos_stacks.lifecycle.workload.spec import HealthChecks
from talos_stacks.topology.hooks import VARIABLES

COMMANDS = {hook.value: ["true", hook.value] for hook in Hook}
HOOKS = Hooks(COMMANDS, "memory", 60.0)
SETTINGS = HealthChecks(hooks=HOOKS)


def _stored_again(supplies, hooks):
    return Supplies.parse(supplies.including(hooks, {}).text)


class Commands:
    """Stands for the processes. Each call appears in ``memory.changes`` too, among the changes of the nodes."""

    def __init__(self, memory, monkeypatch, project):
        self.memory = memory
        self.calls = []
        self.kubeconfigs = []
        self.failing = set()
        self.actions = {}
        self._logs = (run_log.new_log(run_log.log_folder(project, "memory"), "up", second) for second in count())
        self.next_run()
        monkeypatch.setattr(command, "run", self._run)
        monkeypatch.setattr(run_log, "active_log", lambda: self.log)

    def next_run(self, *later):
        """Go on as after a kill: only the cluster and the state know what the last run has done.

        ``later`` are the hooks of the updates since.
        """
        self.log = next(self._logs)
        this_run._SUPPLIES[self.log] = reduce(_stored_again, (HOOKS, *later), Supplies())

    async def _run(self, arguments, event, secrets, kubeconfig, timeout):
        name = arguments[-1]
        assert name.endswith(event["HOOK_NAME"]) and tuple(event) == VARIABLES
        call = " ".join(filter(None, (name, *(event[f"HOOK_{key}"] for key in ("NODE", "REASON", "RESULT")))))
        self.calls.append(call)
        self.memory.changes.append(call)
        self.kubeconfigs.append(kubeconfig)
        if action := self.actions.pop(name, None):
            action()
        return command.Outcome("it exited with code 1" if name in self.failing else "", f"the output of {name}")

    @property
    def owed(self):
        return sorted(self.memory.kubernetes.objects["configmaps"].get(entries.NAME, {}).get("data") or {})


def new_gate(memory, hooks=HOOKS):
    return HookGate(memory.control_planes, memory.credentials, memory.wait_options(), hooks)
