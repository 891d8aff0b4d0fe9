"""Repeat a node's failed pull while a gate waits for that node, and start what has waited for the image.

Talos's own retries are up to ten minutes apart, and then end. Without a new attempt, a gate could neither tell an old
error from a current one, nor see the effect of a repair.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from talos_stacks.clients.talos import Client, TalosError
from talos_stacks.clients.talos.errors import ignore_lost_connection
from talos_stacks.clients.talos.machine_config import STATIC_PODS
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core import progress
from talos_stacks.lifecycle.health import clocks
from talos_stacks.lifecycle.health.conditions import Condition, first_unmet
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.health.pulling import INSTALLER, FailedPull, is_pull_error, logged_error
from talos_stacks.lifecycle.health.unmet import Unmet

PERSISTENT = 10.0
"""Seconds for which new attempts must fail, with a cause that needs a repair, before the wait ends."""
_FIRST_RETRIES = 20.0
"""Seconds after the start of a service in which Talos retries after short pauses, so that it needs no restart."""
_LOG_INTERVAL = 1.0
_STATIC_PODS = {component.name: component for component in STATIC_PODS}
_NEXT_ATTEMPT = "Talos repeats its own pull within ten minutes; run `up` again then"


def retrying_pulls(
    conditions: Sequence[Condition], wait_options: WaitOptions, *, restarts_etcd: bool = True
) -> list[Condition]:
    """Return these conditions for one wait for one node. Without ``restarts_etcd``, the caller bootstraps the node."""
    retry = _PullRetry(conditions, wait_options, restarts_etcd=restarts_etcd)
    return [Condition(conditions[0].name, retry.check)]


class _PullRetry:
    """The pulls of one node during one wait."""

    def __init__(self, conditions: Sequence[Condition], wait_options: WaitOptions, *, restarts_etcd: bool) -> None:
        self._conditions = conditions
        self._wait_options = wait_options
        self._restarts_etcd = restarts_etcd
        self._reported: set[str] = set()
        self._pulled: set[str] = set()

    async def check(self, client_pool: ClientPool, machine: Addressable) -> Unmet | None:
        """Check the conditions, and repeat a pull that they report as failed."""
        failure = await first_unmet(client_pool, machine, self._conditions)
        if not isinstance(failure, FailedPull):
            return failure
        if failure.image not in self._reported:  # first, because an attempt can take until the end of the wait
            self._reported.add(failure.image)
            self._wait_options.report(progress.activity(machine, f"{failure.seen}; trying again"))
            return _with_deadline(failure)
        if failure.image not in self._pulled:
            client = await client_pool.client(machine)
            try:
                error = await self._pull(client, failure)
            except TalosError:  # A pull that could not be repeated ends no wait.
                return failure
            if error:
                fresh = FailedPull.of(machine.address, failure.user, failure.image, error)
                # An installation soon gives up on a missing tag, and its reboot would erase the cause.
                return replace(_with_deadline(fresh), final=error.endswith(": not found"))
            self._pulled.add(failure.image)
            await self._restart(client, machine, failure.user)
        return Unmet(f"the node can pull {failure.image} now", _NEXT_ATTEMPT, failure.waiting_for)

    async def _pull(self, client: Client, failure: FailedPull) -> str:
        """Return the error of a new attempt, or an empty string. Raises TalosError if the node made none."""
        image, timeout = failure.image, self._wait_options.timeout
        known = set((await client.dmesg()).splitlines())
        if component := _STATIC_PODS.get(failure.user):
            pull = asyncio.create_task(client.pull_component(component, image, timeout=timeout))
        else:
            pull = asyncio.create_task(client.pull(image, timeout=timeout, is_installed=failure.user != INSTALLER))
        try:
            while not (await asyncio.wait([pull], timeout=_LOG_INTERVAL))[0]:
                # Up to 1.13, the call retries for 20 minutes too, and only the log shows its errors.
                new = (line for line in (await client.dmesg()).splitlines() if line not in known)
                if logged := logged_error("\n".join(new), image):
                    return logged
            await pull
        except TalosError as error:
            if not is_pull_error(error):
                raise
            return error.message
        finally:
            pull.cancel()
            await asyncio.gather(pull, return_exceptions=True)
        return ""

    async def _restart(self, client: Client, machine: Addressable, user: str) -> None:
        """End the pause of whatever has waited for the image. Only a reboot or a bootstrap restarts etcd."""
        if user == "etcd":
            if self._restarts_etcd and await _is_etcd_stalled(client):
                self._wait_options.report(progress.activity(machine, "it has etcd's image now; rebooting it"))
                with ignore_lost_connection():
                    await client.reboot()
        elif user != INSTALLER:
            self._wait_options.report(progress.activity(machine, f"it has the image of {user} now; restarting kubelet"))
            with ignore_lost_connection():
                await client.restart_service("kubelet")


def _with_deadline(failure: FailedPull) -> FailedPull:
    return replace(failure, final_after=PERSISTENT) if failure.needs_repair else failure


async def _is_etcd_stalled(client: Client) -> bool:
    """Return whether etcd has not started, and Talos will not start it soon. Such a node has no vote to lose."""
    etcd = (await client.services()).get("etcd")
    if etcd is None or etcd.state != "Preparing":
        return etcd is not None and etcd.state == "Failed"
    now = await clocks.node_time(client)
    return now is not None and now.timestamp() - etcd.started > _FIRST_RETRIES
