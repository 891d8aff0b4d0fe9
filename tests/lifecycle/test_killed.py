"""A way that is killed right after each call that changes something: the next run goes on from there."""

from collections.abc import Callable
from typing import Any, Protocol

import pytest

from talos_stacks.clients import kubernetes as kubeapi
from talos_stacks.clients import talos as talosapi
from tests.lifecycle.talos_upgrade.test_run import Way
from tests.simulator.machine.lab import Lab

pytestmark = pytest.mark.asyncio(loop_scope="module")

CHANGES = (
    *((talosapi.Client, name) for name in ("pull", "install", "upgrade", "apply", "forfeit_leadership", "reboot")),
    *((talosapi.Client, name) for name in ("remove_member", "reset")),
    *((kubeapi.Client, name) for name in ("merge", "post", "delete")),
)


class Killed(BaseException):
    """Nothing in a program catches this, as nothing catches a kill."""


class Kills:
    """Lets so many calls that change something end, and then kills who made them."""

    def __init__(self, patch: pytest.MonkeyPatch, after: int) -> None:
        self._left = after
        for kind, name in CHANGES:
            patch.setattr(kind, name, self._counted(getattr(kind, name)))

    def _counted(self, call: Callable[..., Any]) -> Callable[..., Any]:
        async def counted(*arguments: Any, **options: Any) -> Any:
            answer = await call(*arguments, **options)
            self._left -= 1
            if not self._left:
                raise Killed
            return answer

        return counted


class Goes(Protocol):
    """Something that goes its way."""

    async def go(self) -> None: ...


async def killed(way: Goes, after: int) -> bool:
    """Whether the way was killed after so many changes, or ended before that."""
    with pytest.MonkeyPatch.context() as patch:
        Kills(patch, after)
        try:
            await way.go()
        except Killed:
            return True
    return False


@pytest.mark.parametrize(
    ("name", "staged", "first", "least"),
    [("w1", False, 1, 7), ("cp2", False, 5, 8), ("w1", True, 1, 4)],
    ids=["worker", "the rest of it on a control plane", "staged"],
)
async def test_after_every_step_the_next_run_ends_well_with_one_installation(
    cluster: Lab, name: str, staged: bool, first: int, least: int
) -> None:
    after = first
    while True:
        way = Way(cluster, name, staged=staged)
        if not await killed(way, after):
            break
        await way.go()
        assert way.machine.version == way.version, after
        assert way.happened("installed") == 1, after
        assert await way.left_on_the_node() == [], after
        after += 1
    assert after > least
    assert cluster.events("violation") == []
