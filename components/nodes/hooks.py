"""Helpers for the hooks on a machine's resource: what an update changes, rejections, direct changes and warnings."""

import inspect
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping

import pulumi

from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.state.machine_changes import Change, diff_state, reboot_causes
from talos_stacks.topology import Topology

from ..runtime.messages import api_outage_suffix, name_list
from ..runtime.sdk import is_dry_run


def changed_inputs(update: pulumi.ResourceHookArgs) -> Iterator[Change]:
    """Yield what an update changes on the platform."""
    return diff_state(update.old_inputs, update.old_outputs, update.new_inputs)


def rebooting_keys(update: pulumi.ResourceHookArgs, causes: Mapping[str, str]) -> set[str]:
    """Return the stack file keys for which an update powers its machine off."""
    return reboot_causes(update.old_inputs, update.new_inputs, causes, update.old_outputs)


def unreadable_machine(error: object) -> str:
    """Return the obstacle for a machine that could not be checked. It continues a sentence after the node's name."""
    return (
        f"has a VM that could not be read ({error}); run the same command again once the platform answers and the"
        " credential may read the VM, or set `hold: true` to continue without the node"
    )


class Rejections:
    """The errors that hooks have found, under one summary."""

    def __init__(self, summary: str) -> None:
        self._summary = summary
        self._errors: list[str] = []

    def reject(self, errors: Iterable[str]) -> None:
        """Keep errors for the end of a preview. In an update, raise ``pulumi.RunError`` if there are any."""
        errors = list(errors)
        self._errors += errors
        if not is_dry_run():
            self.raise_for(errors)

    def fail_preview(self, machines: Iterable[pulumi.Resource]) -> None:
        """Fail a preview with all errors, once Pulumi has planned the step of every machine."""
        if is_dry_run():
            pulumi.Output.all(*(machine.urn for machine in machines)).apply(lambda _: self.raise_any())

    def raise_any(self) -> None:
        self.raise_for(self._errors)

    def raise_for(self, errors: Iterable[str]) -> None:
        if lines := [f"  {line}" for line in dict.fromkeys(errors)]:
            raise pulumi.RunError("\n".join([self._summary, *lines]))


def with_direct_change(
    name: str, change: Callable[[], Awaitable[None]], gates: pulumi.ResourceHookBinding
) -> pulumi.ResourceHookBinding:
    """Return a machine's hooks, with ``change`` between its gates and the provider's update.

    The state records the change only with that update, so ``change`` must skip what an interrupted run has done.
    """

    async def run(args: pulumi.ResourceHookArgs) -> None:
        try:
            await change()
        except pulumi.RunError as error:
            await run_error_hooks(args, error, gates)
            raise

    hook = pulumi.ResourceHook(f"change the disks of {name}", run)
    return pulumi.ResourceHookBinding.merge(gates, pulumi.ResourceHookBinding(before_update=[hook]))


async def run_error_hooks(args: pulumi.ResourceHookArgs, error: Exception, hooks: pulumi.ResourceHookBinding) -> None:
    """Report that a hook after the gates has failed.

    Pulumi calls error hooks only for a provider's failure, and the gates hold a rollout slot by now.
    """
    failure = pulumi.ErrorHookArgs(
        args.urn, args.id, args.name, args.type, failed_operation="update", errors=[str(error)]
    )
    for hook in hooks.on_error or ():
        if inspect.isawaitable(result := hook(failure)):
            await result


class RebootWarnings:
    """Collects the reboots that a preview's machine updates would cause. A failure of its hook is ignored."""

    def __init__(self, topology: Topology, causes: Mapping[str, str]) -> None:
        """``causes`` maps each machine input that needs a reboot to its stack file key."""
        self._topology = topology
        self._causes = causes
        self._nodes_by_key: defaultdict[str, list[str]] = defaultdict(list)
        options = pulumi.ResourceHookOptions(on_dry_run=True, ignore_errors=True)
        self.hook = pulumi.ResourceHook("report machine reboots", self._record, options)

    def warn_after_preview(self, machines: Iterable[pulumi.Resource], check: Callable[[Collection[str]], None]) -> None:
        """At the end of a preview, warn which stack file keys reboot which machines. ``check`` may reject those."""

        def finish(_: object) -> None:
            check({name for names in self._nodes_by_key.values() for name in names})
            self._warn()

        if is_dry_run():
            pulumi.Output.all(*(machine.urn for machine in machines)).apply(finish)

    async def _record(self, args: pulumi.ResourceHookArgs) -> None:
        for key in rebooting_keys(args, self._causes):
            self._nodes_by_key[key].append(args.name)

    def _warn(self) -> None:
        for key, names in sorted(self._nodes_by_key.items()):
            api_outage = api_outage_suffix(self._topology, names)
            pulumi.log.warn(f"{key}: {Impact.REBOOT.value} ({name_list(sorted(names))}){api_outage}")
