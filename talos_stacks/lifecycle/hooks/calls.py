"""Call one hook for an entry: its variables, its kubeconfig, its private output and its error."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from talos_stacks.clients.talos import Credentials
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.core.formats.records import ANY_HOOK_COMMAND
from talos_stacks.core.secrets.public import public_command
from talos_stacks.lifecycle.health.polling import NODE_PROBE, Report, label, report_heartbeats, warn
from talos_stacks.lifecycle.hooks import command, this_run
from talos_stacks.lifecycle.hooks.entries import Entry
from talos_stacks.lifecycle.hooks.kubeconfig import issue_kubeconfig
from talos_stacks.lifecycle.hooks.spec import Hook, Hooks
from talos_stacks.lifecycle.node.gate import verdict
from talos_stacks.lifecycle.node.spec import NodeRef

_MANUAL = "docs/how-to/hooks.md#if-a-hook-fails"
_CONSEQUENCES = {Hook.BEFORE_ROLLOUT: "no node was changed, because ", Hook.BEFORE_NODE: "was left as it is, because "}


class HookError(OperationError):
    """A hook has failed. ``problem`` says so without the consequence and the fix."""

    def __init__(self, hook: Hook, entry: Entry, failure: str) -> None:
        self.problem = f"the hook {hook} failed: {failure}"
        super().__init__(
            f"{_subject(entry)}: {_CONSEQUENCES.get(hook, '')}{self.problem}; correct or remove rollout.hooks.{hook},"
            f" and run the command again ({_MANUAL})"
        )


@dataclass(frozen=True)
class HookCalls:
    """The methods raise OperationError."""

    control_planes: Sequence[NodeRef]
    credentials: Credentials
    report: Report

    def require_runnable(self, hooks: Hooks) -> None:
        """A last hook that cannot start would otherwise fail only after the first has taken effect."""
        if command.is_disabled():
            return
        problems = [str(finding) for finding in command.find_missing(hooks.commands)]
        for variable, name in hooks.secrets.items():
            if name not in this_run.supplies().secrets:
                hint = f"set it with `talos-stacks pulumi config set --secret {name}`"
                problems.append(f"rollout.hooks.secrets.{variable}: the secret {name} cannot be read; {hint}")
        if problems:
            raise OperationError("\n".join([*problems, "no node was changed"]))

    async def call(self, hooks: Hooks, hook: Hook, entry: Entry) -> None:
        """Run a hook, if it is set."""
        if hook in hooks.commands:
            with verdict(entry.node.name if entry.node else "cluster", f"hook {hook}"):
                if failure := await self._execute(hooks, hook, entry):
                    raise HookError(hook, entry, failure)

    async def call_owed(self, hooks: Hooks, entry: Entry) -> None:
        """Run the last hook that an entry began with.

        If the stack no longer has that command, it gets one try, because a change is the way out of a hook that cannot
        succeed. If that try fails, the stack's present hook takes its place, because that may be the corrected one.
        """
        if not entry.owed:
            return
        hook = entry.last_hook
        known = [other for other in (*this_run.supplies().remembered, hooks) if hook in other.commands]
        owed = next((other for other in known if entry.owed in (other.digest(hook), ANY_HOOK_COMMAND)), None)
        if owed is None or owed.digest(hook) != hooks.digest(hook):
            failure = await self._execute(owed, hook, entry) if owed else "the state does not have it"
            if not failure:
                return
            problem = f"the hook {hook} was changed or removed while it was owed, and its old command failed: {failure}"
            warn(self.report, f"{_subject(entry)}: {problem}; check that its work is done")
        await self.call(hooks, hook, entry)

    async def _execute(self, hooks: Hooks, hook: Hook, entry: Entry) -> str:
        """Return how the command has failed, or "" if it has not."""
        arguments, subject = hooks.commands[hook], entry.node or ""
        event = {
            "HOOK_NAME": hook,
            "HOOK_CLUSTER": hooks.cluster,
            "HOOK_NODE": entry.node.name if entry.node else "",
            "HOOK_ADDRESS": entry.node.address if entry.node else "",
            "HOOK_REASON": entry.reason or "",
            "HOOK_RESULT": entry.result or "",
        }
        result = f" with the result {entry.result}" if entry.result else ""
        shown = f"the hook {hook}{result}: {shlex.join(command.expand(public_command(arguments), event))}"
        if command.is_disabled():
            self.report(progress.activity(subject, f"the lab skips {shown}"))
            return ""
        self.report(progress.activity(subject, f"running {shown}"))
        own_last = sorted(self.control_planes, key=lambda node: node.name == entry.key)
        async with NODE_PROBE.client_pool(self.credentials) as client_pool:
            kubeconfig = await issue_kubeconfig(client_pool, own_last, hooks.cluster, hooks.timeout)
        values = this_run.supplies().secrets
        secrets = {variable: values[name] for variable, name in hooks.secrets.items() if name in values}
        async with report_heartbeats(self.report, partial(progress.heartbeat, subject, f"running the hook {hook}")):
            outcome = await command.run(arguments, event, secrets, kubeconfig, hooks.timeout)
        if not outcome.output:
            return outcome.failure
        name = "-".join(filter(None, (hook, event["HOOK_NODE"], hooks.digest(hook)[:6])))
        file = this_run.write_private(f"{name}.txt", outcome.output)
        return f"{outcome.failure}, and its output is in {file}" if outcome.failure else ""


def _subject(entry: Entry) -> str:
    return label(entry.node) if entry.node else "the rollout"
