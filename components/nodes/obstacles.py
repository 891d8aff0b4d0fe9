"""Ask the platform whether it would accept a change of a machine, before the node is drained or reset."""

import asyncio
from collections.abc import Iterable

import pulumi

from .base import PlatformModule
from .rejections import Rejections


class ObstacleCheck:
    """Checks updates and deletions of machines. It checks nothing on a platform that cannot be queried."""

    def __init__(self, module: PlatformModule, platform: pulumi.ComponentResource) -> None:
        """``platform`` is the module's ``Platform`` component."""
        self._module, self._platform = module, platform
        self.rejections = Rejections("these machines cannot be changed, so their nodes were left as they are:")
        options = pulumi.ResourceHookOptions(on_dry_run=True)
        self.hook = pulumi.ResourceHook("platform preflight", self.check_update, options)

    async def check_update(self, update: pulumi.ResourceHookArgs) -> None:
        """Reject an update that the platform would not accept, or that would detach a disk."""
        self.rejections.reject(await self._errors(update.name, update))

    async def to_deletion(self, names: Iterable[str]) -> list[str]:
        """Return why the platform would not delete the machines of these nodes."""
        errors = await asyncio.gather(*(self._errors(name, None) for name in sorted(names)))
        return [error for group in errors for error in group]

    async def is_running(self, name: str) -> bool | None:
        """Return whether the platform reports a node's machine as running, or None if that is unknown."""
        return await self._module.is_running(self._platform, name)

    async def is_kept_running(self, name: str) -> bool:
        """Return whether the platform would start a node's machine again after Talos has shut down."""
        return await self._module.is_kept_running(self._platform, name)

    async def confirm_update(self, name: str) -> None:
        """Raise ``pulumi.RunError`` if the platform does not show what the provider has done to a node's machine."""
        if problem := await self._module.unconfirmed_change(self._platform, name):
            raise pulumi.RunError(f"{name}: {problem}")

    async def _errors(self, name: str, update: pulumi.ResourceHookArgs | None) -> list[str]:
        return [f"{name} {reason}" for reason in await self._module.obstacles(self._platform, name, update)]
