"""Try a node's new address, and stage its whole new config once that address has proved to work."""

from collections.abc import Awaitable, Callable

from talos_stacks.clients.talos import ApplyMode, Client, Credentials
from talos_stacks.lifecycle.address_move.spec import Move
from talos_stacks.lifecycle.health.conditions import Unmet
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.config_trial import ConfigTrial


class StagingTrial(ConfigTrial):
    """A trial at the old address, which ends with the whole new config staged for the reboot."""

    def __init__(
        self, move: Move, tried: str, staged: str, seconds: int, credentials: Credentials, wait_options: WaitOptions
    ) -> None:
        super().__init__(move.old, tried, seconds, credentials, wait_options)
        self._move, self._staged = move, staged

    async def _keep(self, client: Client) -> bool:
        """Staging a config stops the timer, and leaves the tried one active."""
        if not await self._is_tried(client):
            return False
        await client.apply(self._staged, mode=ApplyMode.STAGED)
        return True


class AddressTrial(StagingTrial):
    """A trial that starts at the old address and passes only at the new one.

    The text of a tried config is unique, so only the node itself can return it.
    """

    async def _connect(self, query: Callable[[Client], Awaitable[bool | Unmet]]) -> bool | Unmet | None:
        """Query the new address. The old one only counts after the revert, because a VM keeps it during the trial."""
        result = await self._connect_to(self._move.new, query)
        if result is None:
            lost = self._lost
            if await self._connect_to(self._move.old, self._is_tried) is False:
                result = await self._connect_to(self._move.old, query)
            self._lost = lost
        return result
