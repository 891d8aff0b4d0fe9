"""Read each VM once for all checks of an update, and again around a step that changes, stops or starts it."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.clients.proxmox_vm import ObservedVm, observe_vm
from talos_stacks.core.concurrency import Once, poll

_CONCURRENCY = 10
_BRIEF_TASKS = frozenset({"hastart", "hastop", "qmconfig", "qmstart", "qmstop", "resize"})
"""The tasks that take seconds, such as the one with which a CSI driver attaches a volume."""
_SETTLE_POLLS = 30
POLL_INTERVAL = 1.0  # seconds
_SHUTDOWN_SECONDS = 180
"""How long a guest may take to shut down before its power is cut. Its node is drained by then, or does not answer."""


@dataclass(frozen=True)
class Observation:
    """What Proxmox VE has answered about one VM ID.

    If the VM could not be read, ``error`` says why. Then no check of that VM has passed, and its step must stop.
    """

    guest: Mapping[str, Any] | None = None
    """The entry in the cluster's resources, which a VM on an offline host has too. None if no guest has the ID."""
    vm: ObservedVm | None = None
    """None for a container, a missing guest, an error, and a stack without an API token."""
    error: str = ""
    has_token: bool = True
    """False if the program passes its own provider and has no API token, so that nothing can be read."""
    is_unanswered: bool = False

    @property
    def is_missing(self) -> bool:
        """Whether Proxmox VE has answered, and lists no guest with the ID."""
        return self.has_token and not self.error and self.guest is None


class Observations:
    """The observations of one run of the program. They never raise, so that one host cannot block the other VMs."""

    def __init__(self, open_client: Callable[[], Awaitable[Client | None]]) -> None:
        self._open_client = open_client
        self._slots = asyncio.Semaphore(_CONCURRENCY)
        self._first: dict[int, Once[Observation]] = {}

    async def first(self, vm_id: int) -> Observation:
        """Return a VM as it was when this run first asked for it."""
        return await self._first.setdefault(vm_id, Once(partial(self.now, vm_id)))()

    async def now(self, vm_id: int) -> Observation:
        """Read a VM again. If it has only tasks that take seconds, wait for their end."""

        def is_settled(observation: Observation) -> bool:
            kinds = {task.kind for task in observation.vm.tasks} if observation.vm else set()
            return not kinds or not kinds <= _BRIEF_TASKS

        return await poll(partial(self._read, vm_id), until=is_settled, interval=POLL_INTERVAL, attempts=_SETTLE_POLLS)

    async def _read(self, vm_id: int) -> Observation:
        client = await self._open_client()
        if client is None:
            return Observation(has_token=False)
        guest = None
        async with self._slots, client:
            try:
                guest = await client.find_guest(vm_id)
                if guest is None or guest.get("type") != "qemu":
                    return Observation(guest)
                return Observation(guest, await observe_vm(client, guest["node"], vm_id))
            except ProxmoxError as error:
                return Observation(guest, error=str(error), is_unanswered=error.is_unanswered)


async def stop_vm(client: Client, vm: ObservedVm) -> None:
    """Shut a VM down, and cut its power if the guest does not react. Raises ProxmoxError."""
    await client.switch_power(
        vm.host, vm.vm_id, "shutdown", POLL_INTERVAL, forceStop="1", timeout=str(_SHUTDOWN_SECONDS)
    )


async def start_vm(client: Client, vm: ObservedVm) -> None:
    """Start a VM. Raises ProxmoxError."""
    await client.switch_power(vm.host, vm.vm_id, "start", POLL_INTERVAL)
