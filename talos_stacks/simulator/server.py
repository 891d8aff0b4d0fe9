"""The control socket's other end: what can be asked of the world, and what the world owns."""

import asyncio
import contextlib
import json
import os
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.faults import Faults, misplaced
from talos_stacks.simulator.journal import Journal
from talos_stacks.simulator.kubeadm.cluster import Cluster
from talos_stacks.simulator.kubeadm.machine import KubeadmMachine
from talos_stacks.simulator.machine.environment import MachineWorld
from talos_stacks.simulator.machine.hardware import Hardware
from talos_stacks.simulator.machine.machine import Machine
from talos_stacks.simulator.machine.views import MachineView
from talos_stacks.simulator.registry import Registry
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import read

LARGEST_LINE = 1 << 20
"""Bytes of a request."""


class World:
    """Everything that is simulated in one run."""

    def __init__(self, run: Run, etcd: Path, etcdutl: Path, kubernetes: Path | None, speed: float) -> None:
        """Begin empty; ``speed`` simulated seconds pass in a real one."""
        clock = Clock(speed)
        self.run = run
        self.journal = Journal(run.journal, clock)
        self.faults = Faults()
        self.registry = Registry()
        self.over = asyncio.Event()
        self.factory: str | None = None
        self.kubeadm: Cluster | None = None
        self._waiting: dict[str, dict[str, Any]] = {}
        self._world = MachineWorld(
            clock, self.journal, self.faults, etcd, run.folder / "machines", self.registry, etcdutl, kubernetes
        )

    @property
    def surroundings(self) -> MachineWorld:
        """What all machines share."""
        return self._world

    async def place(self, hardware: dict[str, Any]) -> None:
        """Put a machine where it stands; what is still one of kubeadm's boots Talos when its power was cut."""
        if old := self._old_at(hardware["address"]):
            self._waiting[old.name] = hardware
        else:
            await self.create(hardware)

    async def create(self, hardware: dict[str, Any], power: bool = True) -> dict[str, Any]:
        """Make a machine and begin to boot it; one without an address asks the DHCP server."""
        if hardware.get("mac") and not hardware.get("address"):
            hardware = {**hardware, "address": self._leased(hardware["mac"])}
        if old := self._old_at(str(hardware.get("address"))):
            raise ValueError(f"address {hardware['address']} still belongs to machine {old.name}: cut its power first")
        machine = Machine(Hardware.read(hardware), self._world)
        if power:
            await machine.power_on()
        return machine.describe()

    def _leased(self, mac: str) -> str:
        """Return the address that is reserved for a MAC address, as the stack file has it now."""
        found = read(self.run.stack, Path(self.run.settings()["root"])).reservations.get(mac.lower())
        if not found:
            raise ValueError(f"the DHCP server has no address for {mac}: no node has that mac in the stack file")
        return found

    async def delete(self, machine: str) -> bool:
        """Destroy a machine; destroying one that is not there is fine."""
        found = self._world.find(machine) or (self.kubeadm and self.kubeadm.find(machine))
        if found:
            await found.delete()
        if isinstance(found, KubeadmMachine) and self.kubeadm:
            self.kubeadm.machines.remove(found)
            await self._succeed(found)
        return found is not None

    async def power(self, machine: str, state: str) -> dict[str, Any]:
        """Turn a machine on or off, or cycle it."""
        found = self._find(machine)
        if state not in ("on", "off", "cycle"):
            raise ValueError(f"power is on, off or cycle, not {state!r}")
        if state == "off" and isinstance(found, KubeadmMachine):
            await found.shut_down()
        elif state in ("off", "cycle"):
            await found.power_off()
        if state in ("on", "cycle"):
            self._refuse_taken(found)
            await found.power_on()
        return (await self._succeed(found) if state == "off" else None) or found.describe()

    async def join(self, machine: str) -> dict[str, Any]:
        """Have a machine of kubeadm's join as a new one, also in place of a node with its address that was reset."""
        found = self._find(machine)
        if not isinstance(found, KubeadmMachine):
            raise ValueError(f"{found.name} is no machine of kubeadm's")
        successor = self._world.find(found.node.address)
        if successor and successor.describe()["stage"] == "maintenance":
            await successor.delete()
        self._refuse_taken(found)
        await found.join()
        return found.describe()

    async def fault(self, machine: str, fault: str, arguments: dict[str, Any]) -> dict[str, Any]:
        """Switch a fault on; return what is on then."""
        found = self._find(machine)
        if why := misplaced(fault, kubeadm=isinstance(found, KubeadmMachine), pods=self._world.kubernetes is not None):
            raise ValueError(f"{found.name}: {why}")
        name = found.name
        self.faults.set(name, fault, **arguments)
        return {"name": name, "faults": self.faults.active(name)}

    async def clear(self, machine: str, fault: str | None = None) -> dict[str, Any]:
        """Switch a fault off, or all; return what is on then."""
        name = self._find(machine).name
        self.faults.clear(name, fault)
        return {"name": name, "faults": self.faults.active(name)}

    async def machines(self) -> list[dict[str, Any]]:
        """Describe every machine."""
        return [machine.describe() for machine in self._all()]

    def is_ready(self, address: str) -> bool:
        """Tell whether the Kubernetes API of a machine is ready, as a load balancer that asks /readyz knows."""
        old, machine = self._old_at(address), self._world.find(address)
        kubeapi = old.control_plane if old else machine and machine.session and machine.session.kubeapi
        return bool(kubeapi and kubeapi.running)

    async def status(self) -> dict[str, Any]:
        """Describe the world."""
        found = await self.machines()
        return {
            "pid": os.getpid(),
            "factory": self.factory,
            "machines": found,
            "faults": {machine["name"]: self.faults.active(machine["name"]) for machine in found},
            "violations": self.journal.violations(),
            "events": len(self.journal.entries),
        }

    async def shutdown(self) -> None:
        """Begin to end."""
        self.over.set()

    async def end(self) -> None:
        """Power everything off."""
        self._world.invariants.off()
        if self.kubeadm:
            await self.kubeadm.stop()
        await self._world.stop()
        self.journal.close()

    def _all(self) -> list[MachineView | KubeadmMachine]:
        return [*(self.kubeadm.machines if self.kubeadm else ()), *self._world.machines.values()]

    async def _succeed(self, machine: MachineView | KubeadmMachine) -> dict[str, Any] | None:
        """Boot Talos where an old machine stood, if it is to become one of Talos's; return what is there then."""
        hardware = self._waiting.get(machine.name)
        return await self.create(hardware) if hardware and not self._world.find(hardware["address"]) else None

    def _old_at(self, address: str) -> KubeadmMachine | None:
        old = self.kubeadm.find(address) if self.kubeadm else None
        return old if old and old.stage != "off" else None

    def _refuse_taken(self, machine: MachineView | KubeadmMachine) -> None:
        """An old machine does not come back where another one has taken its place."""
        if isinstance(machine, KubeadmMachine) and (other := self._world.find(machine.node.address)):
            raise ValueError(f"{machine.name} stays off: its address {machine.node.address} is {other.name}'s now")

    def _find(self, name: str) -> MachineView | KubeadmMachine:
        found = self._world.find(name) or (self.kubeadm and self.kubeadm.find(name))
        if not found:
            names = ", ".join(sorted(machine.name for machine in self._all()))
            raise ValueError(f"there is no machine {name}; there are: {names or 'none'}")
        return found


async def listen(world: World, path: Path) -> asyncio.Server:
    """Answer at ``path``, for the owner alone."""
    requests: dict[str, Callable[..., Awaitable[Any]]] = {
        "machines": world.machines,
        "create": world.create,
        "delete": world.delete,
        "power": world.power,
        "join": world.join,
        "fault": world.fault,
        "clear": world.clear,
        "status": world.status,
        "shutdown": world.shutdown,
    }

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(ConnectionError, ValueError):
            while line := await reader.readline():
                writer.write(json.dumps(await respond(requests, line), default=str).encode() + b"\n")
                await writer.drain()
        writer.close()

    path.unlink(missing_ok=True)
    server = await asyncio.start_unix_server(answer, path, limit=LARGEST_LINE)
    path.chmod(0o600)
    return server


async def respond(requests: dict[str, Callable[..., Awaitable[Any]]], line: bytes) -> dict[str, Any]:
    """Carry one request out; what is wrong with it becomes the answer."""
    try:
        question = json.loads(line)
        name = question.pop("request", None)
        if name not in requests:
            return {"error": f"the lab does not know the request {name!r}; it knows {', '.join(requests)}"}
        return {"result": await requests[name](**question)}
    except (ValueError, TypeError, AttributeError) as error:
        return {"error": str(error)}
    except Exception as error:
        return {"error": f"{type(error).__name__}: {error}"}
