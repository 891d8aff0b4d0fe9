"""The protocol through which a service uses the boot session that it runs in."""

import asyncio
from collections.abc import Coroutine, Iterator
from typing import Any, Protocol, Unpack

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.journal import Details, JournalEvent
from talos_stacks.simulator.machine.controllers.log import ControllerLog, KernelLog
from talos_stacks.simulator.machine.environment import Simulation
from talos_stacks.simulator.machine.machine_state import MachineState
from talos_stacks.simulator.machine.pods import Container
from talos_stacks.simulator.machine.reports import Reports
from talos_stacks.simulator.machine.views import NodeView, StaticPodsView


class BootContext(NodeView, Protocol):
    """A service's own node, with its clock, journal, faults, tasks and peers."""

    clock: Clock
    simulation: Simulation
    machine: MachineState
    controller_log: ControllerLog
    kernel_log: KernelLog
    ended_with: asyncio.Future[str]
    text: str | None
    """The YAML of the configuration in effect."""

    @property
    def configured(self) -> bool:
        """Whether the machine has a complete configuration."""

    @property
    def addresses(self) -> tuple[str, ...]:
        """The primary address, followed by the static addresses of the other IP family."""

    @property
    def static_pods(self) -> StaticPodsView:
        """The control plane's static pods."""

    @property
    def containers(self) -> list[Container]:
        """The newest container of each static pod."""

    @property
    def frozen(self) -> Reports | None:
        """What Kubernetes last stored about the machines, if etcd has an alarm."""

    def record(self, event: JournalEvent, **fields: Unpack[Details]) -> None:
        """Write an event of this machine to the journal."""

    def fault_value(self, name: str, argument: str) -> float:
        """Return an argument of a fault, or 0 if the fault is not active."""

    def spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run a task until the boot session ends."""

    def start_service(self, service: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run a task until the machine stops its services."""

    def peers(self) -> Iterator[NodeView]:
        """Yield the running nodes of the cluster, including this one."""

    def control_planes(self) -> Iterator[NodeView]:
        """Yield the running control plane nodes of the cluster."""
