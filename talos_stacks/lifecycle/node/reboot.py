"""The Talos calls that reboot a node or shut it down. They take no precaution: pass them to ``NodeOutage``."""

from collections.abc import Awaitable, Callable

from talos_stacks.clients.talos import ApplyMode, Client, Code, RebootMode, TalosError
from talos_stacks.clients.talos.errors import INTERRUPTED
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.lifecycle.health.conditions import rebooted
from talos_stacks.lifecycle.health.polling import WaitOptions, poll_until, wait
from talos_stacks.lifecycle.health.unmet import Unknown, Unmet
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.node.spec import NodeTask, Outage

PowerProbe = Callable[[], Awaitable[bool | None]]
"""Returns whether the platform reports a machine as running, or None if the platform does not answer."""
GOING_DOWN = Unmet(
    "the node is shutting down", "check its console; if it hangs, power-cycle it", "the node to finish rebooting"
)


class NodeReboot:
    """Ends one node's boot, and waits for its next boot."""

    def __init__(self, task: NodeTask, node: MachineNode, client_pool: ClientPool, wait_options: WaitOptions) -> None:
        self._power_cycle = isinstance(task, Outage) and task.power_cycle
        self._machine = task.machine
        self._node = node
        self._client_pool = client_pool
        self._wait_options = wait_options

    async def current_boot(self) -> str:
        """Return the boot ID, once any reboot that an interrupted run has started is over."""

        async def probe() -> str | Unmet:
            try:
                if not (await self._call_with_retry(Client.machine_status)).stage.is_going_down:
                    return await self._call_with_retry(Client.boot_id)
            except TalosError as error:
                if error.code not in INTERRUPTED:
                    raise
                return Unmet(error.message, error.hint, "the Talos API to respond")
            return GOING_DOWN

        return await poll_until(self._machine, probe, self._wait_options)

    async def reboot(self, boot: str) -> None:
        """Request a reboot, unless the boot with the ID ``boot`` is already ending."""
        mode = RebootMode.POWERCYCLE if self._power_cycle else RebootMode.DEFAULT
        await self.call_until_accepted(lambda client: client.reboot(mode), unless=boot)

    async def shut_down(self, is_running: PowerProbe) -> None:
        """Shut Talos down, and wait until the platform reports the machine as off.

        The machine runs on for seconds after the Talos API is gone. A provider that found it running then would not
        start it. Raises NotReady.
        """
        was_requested = False

        async def request() -> None:
            nonlocal was_requested
            if not (await self._call_with_retry(Client.machine_status)).stage.is_going_down:
                try:
                    await (await self._client_pool.client(self._machine)).shutdown(force=True)  # skips Talos's drain
                except TalosError as error:
                    was_requested = was_requested or error.may_have_taken_effect
                    raise
            was_requested = True

        async def probe() -> Unmet | None:
            running = await is_running()
            if running is False:
                return None
            try:
                await request()
            except TalosError as error:
                if error.code not in INTERRUPTED:
                    raise
                if not was_requested:
                    return Unknown.from_error(error, "the node to accept the shutdown")
            seen = "it is still running" if running else "the platform does not answer"
            hint = "Talos was told to shut down and may be off; stop the machine on the platform, then run `up` again"
            return Unmet(seen, hint, "the machine to power off")

        await poll_until(self._machine, probe, self._wait_options)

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

    async def _call_with_retry[T](self, call: Callable[[Client], Awaitable[T]]) -> T:
        """Make a call, and repeat it at once if it was interrupted.

        Otherwise a network that drops every second or third call could drop the same call of every poll. A call that
        has timed out is left to the next poll, because the machine may have rebooted in that time.
        """
        try:
            return await call(await self._client_pool.client(self._machine))
        except TalosError as error:
            if error.code not in INTERRUPTED or error.code is Code.DEADLINE_EXCEEDED:
                raise
        return await call(await self._client_pool.client(self._machine))

    async def stage_config(self, configuration: str) -> None:
        await self.call_until_accepted(lambda client: client.apply(configuration, mode=ApplyMode.STAGED))

    async def wait_for_reboot(self, boot: str, *, talos_drains: bool = False) -> None:
        """Wait for a new boot ID. Set ``talos_drains`` if Talos drains the Node itself before it reboots."""
        wait_options = self._node.allow_for_talos_drain(self._wait_options) if talos_drains else self._wait_options
        await wait([(self._machine, [rebooted(boot)])], self._client_pool.credentials, wait_options=wait_options)
