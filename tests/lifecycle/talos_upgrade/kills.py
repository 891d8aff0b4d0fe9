"""Kill an operation at one of its calls."""

from collections.abc import Callable
from typing import Any, Protocol

import pytest

from talos_stacks.clients import kubernetes, talos

MUTATING_CALLS = (
    *((talos.Client, name) for name in ("pull", "install", "upgrade", "apply", "forfeit_leadership", "reboot")),
    *((talos.Client, name) for name in ("remove_member", "reset")),
    *((kubernetes.Client, name) for name in ("merge", "post", "delete")),
)


class Killed(BaseException):
    """Simulates a kill: no handler in the program catches it."""


class Kills:
    """Raises Killed in the caller once ``after`` mutating calls have returned."""

    def __init__(self, patch: pytest.MonkeyPatch, after: int) -> None:
        self._left = after
        for kind, name in MUTATING_CALLS:
            patch.setattr(kind, name, self._counted(getattr(kind, name)))

    def _counted(self, call: Callable[..., Any]) -> Callable[..., Any]:
        async def counted(*arguments: Any, **options: Any) -> Any:
            result = await call(*arguments, **options)
            self._left -= 1
            if not self._left:
                raise Killed
            return result

        return counted


class Operation(Protocol):
    """Anything that can be run and killed."""

    async def run(self) -> None: ...


async def killed(operation: Operation, after: int) -> bool:
    """Kill the operation after this many mutating calls. Return False if it finished first."""
    with pytest.MonkeyPatch.context() as patch:
        Kills(patch, after)
        try:
            await operation.run()
        except Killed:
            return True
    return False
