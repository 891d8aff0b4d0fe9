"""Try mode, in which a configuration is reverted after a timeout unless another one is applied."""

import asyncio
from collections.abc import Callable

from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.settings import Settings


class TryMode:
    """The try mode timer of one boot session."""

    def __init__(self, session: BootContext, configure: Callable[[str, Settings], None]) -> None:
        """``configure`` applies a configuration, given as text and parsed."""
        self._session = session
        self._configure = configure
        self._timer: asyncio.Task[None] | None = None

    def start(self, seconds: float) -> None:
        """Revert to the current configuration after ``seconds`` simulated seconds."""
        self.cancel()
        self._timer = self._session.spawn(self._revert_after(seconds, self._session.text, self._session.settings))

    def cancel(self) -> None:
        """Stop the timer, so that the tried configuration stays in effect."""
        if self._timer:
            self._timer.cancel()

    async def _revert_after(self, seconds: float, text: str | None, settings: Settings) -> None:
        await self._session.clock.sleep(seconds)
        self._session.record(JournalEvent.CONFIGURATION_TAKEN_BACK)
        if text is not None:
            self._configure(text, settings)
