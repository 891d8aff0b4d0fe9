"""Make a change through a platform's own API, where its provider would detach a volume or replace the machine."""

import inspect
from collections.abc import Awaitable, Callable

import pulumi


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
