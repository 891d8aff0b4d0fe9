"""Read and change the fake Proxmox VE behind the product's back."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from talos_stacks.simulator.fake_providers.proxmoxve import power
from talos_stacks.simulator.fake_providers.proxmoxve.power import is_running
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.search.clusters import Json


@dataclass(frozen=True)
class Datacenter:
    """The state file of a fake Proxmox VE, and the client for the machines behind its VMs."""

    path: Path
    machines: Any

    @property
    def store(self) -> Store:
        return Store(self.path)

    def read(self) -> Json:
        """Return the state, in which a VM does not run if its guest has shut it down."""
        state = self.store.read()
        for vm in state["vms"].values():
            vm["running"] = asyncio.run(is_running(vm, self.machines))
        return state

    @contextmanager
    def vm(self, vm_id: int) -> Iterator[Json]:
        """Yield a VM for modification."""
        with self.store.transaction() as state:
            yield state["vms"][str(vm_id)]

    def stop(self, vm_id: int) -> None:
        with self.vm(vm_id) as vm:
            vm["running"] = False
        asyncio.run(self.machines.power(vm["uuid"], "off"))

    def delete(self, vm_id: int) -> Json:
        """Delete a VM with its machine, and return its entry."""
        with self.store.transaction() as state:
            vm = state["vms"].pop(str(vm_id))
        asyncio.run(self.machines.delete(vm["uuid"]))
        return vm

    def take_down(self, host: str) -> None:
        asyncio.run(power.take_down(self.store, self.machines, host))

    def bring_up(self, host: str) -> None:
        asyncio.run(power.bring_up(self.store, self.machines, host))
