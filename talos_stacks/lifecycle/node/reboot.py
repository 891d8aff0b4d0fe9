"""Reboot a node safely: check etcd quorum, drain, reboot, and wait for a new boot ID."""

import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import TypeVar

from talos_stacks.clients.talos import ApplyMode, Client, RebootMode, TalosError
from talos_stacks.clients.talos.errors import INTERRUPTED
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.health import etcd
from talos_stacks.health.conditions import Unmet, rebooted
from talos_stacks.health.polling import WaitOptions, poll_until, wait
from talos_stacks.health.quorum import MemberOperation
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.node.spec import Outage

T = TypeVar("T")
PowerProbe = Callable[[], Awaitable[bool | None]]
"""Returns whether the platform reports a machine as running, or None if the platform does not answer."""


class NodeReboot:
    """Takes one node down and waits for its next boot."""

    def __init__(self, task: Outage, node: MachineNode, client_pool: ClientPool, wait_options: WaitOptions) -> None:
        self._task = task
        self._machine = task.machine
        self._node = node
        self._client_pool = client_pool
        self._wait_options = wait_options

    @contextlib.asynccontextmanager
    async def drained(self, *, drain_pods: bool = True) -> AsyncIterator[None]:
        """Prepare the node to go down inside the block: check quorum and workload, and with ``drain_pods`` drain it.

        Quorum is checked before any change, and again after the drain, which can take long. If a check or the block
        fails, the Node is uncordoned.
        """
        async with self._node.uncordon_on_error():
            await self._wait_for_quorum()
            if drain_pods:
                await self._node.drain()
            else:
                await self._node.wait_for_workload(is_unhealthy=True)
            if drain_pods or self._task.health_checks:
                await self._wait_for_quorum()
            yield

    async def _wait_for_quorum(self) -> None:
        if self._task.is_control_plane:
            await etcd.wait_for_quorum_check(
                MemberOperation.GOES_DOWN,
                self._machine,
                self._task.control_planes,
                self._client_pool.credentials,
                wait_options=self._wait_options,
                accept_loss=self._task.accept_quorum_loss,
            )

    async def reboot(self, boot: str) -> None:
        """Request a reboot, unless the boot with the ID ``boot`` is already ending. Call this inside ``drained``."""
        await self.forfeit_leadership()
        mode = RebootMode.POWERCYCLE if self._task.power_cycle else RebootMode.DEFAULT
        await self.call_until_accepted(lambda client: client.reboot(mode), unless=boot)

    async def shut_down(self, is_running: PowerProbe | None = None) -> None:
        """Shut Talos down, and wait until the platform reports the machine as off. Call this inside ``drained``.

        The machine runs on for seconds after the Talos API is gone. A provider that found it running then would not
        start it. Without ``is_running``, the wait ends with the API. Raises NotReady.
        """

        async def probe() -> Unmet | None:
            running = await is_running() if is_running else True
            if running is False:
                return None
            try:
                if not (await self._call_with_retry(Client.machine_status)).stage.is_going_down:
                    # `force` only skips Talos's own drain.
                    await (await self._client_pool.client(self._machine)).shutdown(force=True)
            except TalosError as error:
                if error.code not in INTERRUPTED:
                    raise
                if is_running is None:
                    return None
            seen = "it is still running" if running else "the platform does not answer"
            hint = "Talos was told to shut down and may be off; stop the machine on the platform, then run `up` again"
            return Unmet(seen, hint, "the machine to power off")

        await poll_until(self._machine, probe, self._wait_options)

    async def forfeit_leadership(self) -> None:
        """Transfer etcd leadership to another member."""
        if self._task.is_control_plane and len(self._task.control_planes) > 1:
            with contextlib.suppress(TalosError):  # best effort: etcd also elects a new leader by itself
                await (await self._client_pool.client(self._machine)).forfeit_leadership()

    async def call_until_accepted(self, call: Callable[[Client], Awaitable[object]], *, unless: str = "") -> None:
        """Retry a call until it succeeds, or until the boot ``unless`` ends, which shows that the call arrived."""

        async def probe() -> Unmet | None:
            try:
                if unless and (
                    await self._call_with_retry(Client.boot_id) != unless
                    or (await self._call_with_retry(Client.machine_status)).stage.is_going_down
                ):
                    return None
                await self._call_with_retry(call)
            except TalosError as error:
                if error.code not in INTERRUPTED:
                    raise
                return Unmet(error.message, error.hint, "the node to accept the request")
            return None

        await poll_until(self._machine, probe, self._wait_options)

    async def _call_with_retry(self, call: Callable[[Client], Awaitable[T]]) -> T:
        """Make a call, and repeat it at once if it was interrupted.

        Otherwise a network that drops every second or third call could drop the same call of every poll.
        """
        try:
            return await call(await self._client_pool.client(self._machine))
        except TalosError as error:
            if error.code not in INTERRUPTED:
                raise
        return await call(await self._client_pool.client(self._machine))

    async def stage_config(self, configuration: str) -> None:
        """Stage a machine config for the next boot."""

        async def stage(client: Client) -> None:
            await client.apply(configuration, mode=ApplyMode.STAGED)

        await self.call_until_accepted(stage)

    async def wait_for_reboot(self, boot: str, *, talos_drains: bool = False) -> None:
        """Wait for a new boot ID. Set ``talos_drains`` if Talos drains the Node itself before it reboots."""
        wait_options = self._node.allow_for_talos_drain(self._wait_options) if talos_drains else self._wait_options
        await wait([(self._machine, [rebooted(boot)])], self._client_pool.credentials, wait_options=wait_options)
