"""The boot session as its services use it: its protocol, its logs, its time sync and the peers that it reaches."""

import asyncio
import json
from collections import deque
from collections.abc import Coroutine, Iterator, Sequence
from datetime import UTC, datetime
from typing import Any, Protocol, Unpack

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.journal import Details, JournalEvent
from talos_stacks.simulator.machine import releases, settings
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.environment import Simulation
from talos_stacks.simulator.machine.machine_state import MachineState
from talos_stacks.simulator.machine.views import Container, NodeView, Reports, StaticPodsView
from talos_stacks.simulator.machine.wiring import Wiring, can_connect

_LINES = 5000


class KernelLog:
    """The most recent lines that Talos has written to the kernel's log."""

    def __init__(self) -> None:
        self.lines: deque[str] = deque(maxlen=_LINES)

    def write(self, message: str) -> None:
        self.lines.append(f"user: warning: [{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ}]: {message}")


class ControllerLog:
    """The most recent lines of Talos's controllers."""

    def __init__(self) -> None:
        self.lines: deque[str] = deque(maxlen=_LINES)

    def write(self, controller: str, level: str, message: str, **fields: str) -> None:
        time = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        context = {"component": "controller-runtime", "controller": controller, **fields}
        self.lines.append(f"{time} {level} {message} {json.dumps(context)}")

    def start(self, controller: str) -> None:
        self.write(controller, "DEBUG", "controller starting")

    def fail(self, controller: str, errors: Sequence[str]) -> None:
        """Log that a controller has failed, with its errors as go-multierror lists them."""
        head = "1 error" if len(errors) == 1 else f"{len(errors)} errors"
        items = "".join(f"\t* {error}\n" for error in errors)
        self.write(controller, "ERROR", "controller failed", error=f"{head} occurred:\n{items}\n")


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


def time_protocol(session: BootContext) -> str:
    """Return NTP or NTS, or "" if time sync is disabled (timeserver_config.go in Talos's network controllers)."""
    field = section(session.settings.machine.get("time"))
    document = session.settings.document("TimeSyncConfig")
    ntp = section(document.get("ntp"))
    if field.get("disabled") or document.get("enabled") is False:
        return ""
    if field.get("servers") or ntp.get("servers") or document.get("ptp"):
        return "NTS" if ntp.get("useNTS") else "NTP"
    return "NTS" if releases.minor(session.entry.version) >= releases.SECURE_TIME else "NTP"


def time_servers(session: BootContext) -> list[str]:
    """Return the servers of the config, or Talos's default. The lab's DHCP names none."""
    field = section(session.settings.machine.get("time"))
    ntp = section(session.settings.document("TimeSyncConfig").get("ntp"))
    return list(field.get("servers") or ntp.get("servers") or ["time.cloudflare.com"])


def is_synchronized(session: BootContext) -> bool:
    """Return whether the clock is synchronized. NTS does not fall back to NTP (internal/pkg/ntp in Talos)."""
    is_blocked = session.fault("nts-blocked") and time_protocol(session) == "NTS"
    return not is_blocked and not session.fault("clock-skew")


def has_route(source: NodeView, target: NodeView) -> bool:
    """Return whether packets get from one node to another and back."""
    return source is target or (source.can_send_to(target.address) and target.can_send_to(source.address))


def can_reach(source: NodeView, target: NodeView, port: int) -> bool:
    return has_route(source, target) and can_connect(source, target, port)


class Routing:
    """The routes in the kernel of one boot session."""

    def __init__(self, session: BootContext) -> None:
        self._session = session
        self._wiring: Wiring | None = None
        self._results: dict[str, bool] = {}

    def load(self) -> None:
        """Take the routes from the current configuration."""
        session = self._session
        self._wiring, self._results = Wiring(session.hardware, session.settings), {}
        if not (self._wiring.in_same_subnet(session.machine.first_wiring) and session.simulation.has_fixed_wiring):
            session.machine.first_wiring = self._wiring

    async def follow_network(self) -> None:
        """Load the routes of a live change, as late as Talos does."""
        await self._session.clock.sleep(settings.NETWORK)
        self.load()

    def can_send_to(self, address: str) -> bool:
        if self._wiring is None:
            return True
        if address not in self._results:
            first = self._session.machine.first_wiring or self._wiring
            self._results[address] = self._wiring.can_send_to(address, first)
        return self._results[address]
