"""Hold back the registration of a program's own machines, until the cluster can put their changes behind its gates."""

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any

import pulumi

from .sdk_patches import wait_for_hooks, when_program_returns

MANUAL = "docs/how-to/own-machines.md"
Handler = Callable[[Any], Awaitable[object] | None]


@dataclass(frozen=True)
class HeldMachine:
    """A resource with `machine_options`."""

    props: pulumi.Inputs = field(repr=False)
    opts: pulumi.ResourceOptions
    """The options that the program has given it."""
    released: asyncio.Future[list[pulumi.Resource]] = field(default_factory=asyncio.Future)

    @property
    def is_deleted_first(self) -> bool:
        """Whether a replacement deletes the machine before it creates the next."""
        return bool(self.opts.delete_before_replace)

    def release(self) -> None:
        """Let the SDK register the resource."""
        self.released.set_result([])


class HeldMachines:
    """The resources with `machine_options`. They share each hook, because every hook costs a server."""

    def __init__(self) -> None:
        self.machines: dict[pulumi.Resource, HeldMachine] = {}
        self.handlers: dict[tuple[str, str], dict[str, Handler]] = {}
        """What each kind of hook does, by the type and the name of a resource."""
        self.has_changed = False
        """Whether this update has begun to create or update one of them."""
        in_preview = pulumi.ResourceHookOptions(on_dry_run=True)
        self.hooks = pulumi.ResourceHookBinding(
            before_create=[pulumi.ResourceHook("check new machine", self._handler("before_create"), in_preview)],
            before_update=[
                pulumi.ResourceHook("gate before machine update", self._handler("before_update"), in_preview)
            ],
            after_update=[pulumi.ResourceHook("gate after machine update", self._handler("after_update"))],
            on_error=[pulumi.ErrorHook("a machine of the program failed", self._handler("on_error"))],
        )
        when_program_returns(self._fail_unreleased)

    def _handler(self, kind: str) -> Callable[[Any], Any]:
        async def handle(args: Any) -> bool:
            handler = self.handlers.get((args.type, args.name), {}).get(kind)
            if handler and inspect.isawaitable(result := handler(args)):
                await result
            self.has_changed = not pulumi.runtime.is_dry_run()
            return False  # After an error, do not retry.

        return handle

    def _fail_unreleased(self, error: BaseException | None) -> None:
        """The SDK would wait for them forever. It reports their error in place of the program's."""
        wait_for_hooks(self.hooks)  # The first error ends the run.
        unused = pulumi.RunError(f"a resource has machine_options(), but the program creates no Cluster ({MANUAL})")
        for machine in self.machines.values():
            if not machine.released.done():
                machine.released.set_exception(error if isinstance(error, Exception) else unused)
