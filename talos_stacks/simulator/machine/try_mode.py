"""Try mode, in which a configuration is reverted after a timeout unless another one is applied.

Source: RollbackToConfigAfter in v1alpha1_runtime.go, which is the same from Talos 1.10 to 1.14. A second trial reverts
to the first one's configuration. A reboot ends a trial, because the configuration is not on the disk.
"""

import asyncio
from collections.abc import Callable

from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.settings import Settings

_SHORTEST_OUTAGE = 12.0  # real seconds, in which a client can notice that the machine is lost
_POLL = 0.1  # real seconds


class TryMode:
    """The try mode timer of one boot session."""

    def __init__(
        self, session: BootContext, configure: Callable[[str, Settings], None], is_lost: Callable[[], bool]
    ) -> None:
        """``configure`` applies a configuration, given as text and parsed."""
        self._is_lost = is_lost
        self._session = session
        self._configure = configure
        self._timer: asyncio.Task[None] | None = None

    def start(self, seconds: float) -> None:
        """Revert to the current configuration after ``seconds``.

        They are real seconds, because the client plans with them. Only a lost machine, whose configuration nobody can
        confirm, follows the simulated clock.
        """
        self.cancel()
        self._timer = self._session.spawn(self._revert_after(seconds, self._session.text, self._session.settings))

    def cancel(self) -> None:
        """Stop the timer, so that the tried configuration stays in effect."""
        if self._timer:
            self._timer.cancel()

    async def _revert_after(self, seconds: float, text: str | None, settings: Settings) -> None:
        now = asyncio.get_running_loop().time
        end = now() + seconds
        await self._session.clock.sleep(seconds, at_least=min(seconds, _SHORTEST_OUTAGE))
        while now() < end and not self._is_lost():
            await asyncio.sleep(_POLL)
        self._session.record(JournalEvent.CONFIGURATION_TAKEN_BACK)
        if text is not None:
            self._configure(text, settings)
