"""How a machine goes down in its turn: with a quorum left and without pods, and it is looked whether it came back."""

import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import TypeVar

from talos_stacks.clients.talos import ApplyMode, Client, Credentials, TalosError, etcd
from talos_stacks.clients.talos.conditions import Unmet, rebooted
from talos_stacks.clients.talos.errors import CUT_OFF
from talos_stacks.clients.talos.polling import Patience, until_met, wait
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.clients.talos.quorum import Step
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.node.spec import Outage

T = TypeVar("T")


class GoingDown:
    """Takes one machine down and waits for its next boot."""

    def __init__(
        self, task: Outage, node: MachineNode, credentials: Credentials, fleet: Fleet, patience: Patience
    ) -> None:
        """Ask nobody yet."""
        self._task = task
        self._machine = task.machine
        self._node = node
        self._credentials = credentials
        self._fleet = fleet
        self._patience = patience

    @contextlib.asynccontextmanager
    async def spared(self, *, empty: bool = True) -> AsyncIterator[None]:
        """Have the machine ready to be taken down inside: etcd can spare it, and its pods are gone if ``empty``.

        The quorum is asked before anything is changed, and again when the pods are gone, which takes its time. Where
        it refuses, or the machine refuses what is asked of it inside, pods come again.
        """
        async with self._node.restored():
            await self._quorum_allows()
            if empty:
                await self._node.empty()
                await self._quorum_allows()
            yield

    async def _quorum_allows(self) -> None:
        if self._task.is_control_plane:
            await etcd.wait_until_it_may(
                Step.GOES_DOWN,
                self._machine,
                self._task.control_planes,
                self._credentials,
                patience=self._patience,
                accept_loss=self._task.accept_quorum_loss,
            )

    async def reboot(self, boot: str) -> None:
        """Ask for a reboot out of this boot, once the machine can be spared."""
        await self.forfeit_leadership()
        await self.asked(Client.reboot, unless=boot)

    async def forfeit_leadership(self) -> None:
        """Let another member of etcd lead."""
        if self._task.is_control_plane and len(self._task.control_planes) > 1:
            with contextlib.suppress(TalosError):  # a courtesy: without it etcd elects another leader by itself
                await (await self._fleet.client(self._machine)).forfeit_leadership()

    async def asked(self, call: Callable[[Client], Awaitable[object]], *, unless: str = "") -> None:
        """Make a call until it is answered; ``unless`` that boot is over or about to be: then it was heard."""

        async def look() -> Unmet | None:
            try:
                if unless and (
                    await self._twice(Client.boot_id) != unless or (await self._twice(Client.machine_status)).stage.ends
                ):
                    return None
                await self._twice(call)
            except TalosError as error:
                if error.code not in CUT_OFF:
                    raise
                return Unmet(error.message, error.cure, "it to take a call before it goes down")
            return None

        await until_met(self._machine, look, self._patience)

    async def _twice(self, call: Callable[[Client], Awaitable[T]]) -> T:
        """Make a call, and once more at once where it was cut off.

        What drops every second or third call would else drop the same one of a round for ever.
        """
        try:
            return await call(await self._fleet.client(self._machine))
        except TalosError as error:
            if error.code not in CUT_OFF:
                raise
        return await call(await self._fleet.client(self._machine))

    async def keeps(self, configuration: str) -> None:
        """Let the machine keep a configuration for its next boot."""

        async def keep(client: Client) -> None:
            await client.apply(configuration, mode=ApplyMode.STAGED)

        await self.asked(keep)

    async def until_rebooted(self, boot: str, *, talos_drains: bool = False) -> None:
        """Wait for another boot; ``talos_drains`` if Talos drains the Node itself before it reboots."""
        patience = self._node.allow_for_talos_drain(self._patience) if talos_drains else self._patience
        await wait([(self._machine, [rebooted(boot)])], self._credentials, patience=patience)
