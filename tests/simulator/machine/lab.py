"""An in-process lab of simulated machines, with helpers for calling their APIs."""

import asyncio
import contextlib
import inspect
import itertools
import json
import os
import socket
import ssl
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from google.protobuf.empty_pb2 import Empty
from grpclib import GRPCError
from grpclib.client import Channel
from grpclib.exceptions import StreamTerminatedError

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.channel import NoDetails
from talos_stacks.clients.talos.gen.machine_pb2 import (
    ApplyConfigurationRequest,
    ApplyConfigurationResponse,
    BootstrapRequest,
)
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.engine.tools import ensure_tool
from talos_stacks.machinery import GenerateArgs, KeyPair, client_certificate, generate_configuration, generate_secrets
from talos_stacks.machinery.contract import contract_of
from talos_stacks.machinery.releases.compatibility import SUPPORT
from talos_stacks.machinery.releases.talos_features import uses_documents
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.faults import Faults
from talos_stacks.simulator.journal import Journal
from talos_stacks.simulator.machine.api.dispatch import METHODS
from talos_stacks.simulator.machine.environment import Simulation
from talos_stacks.simulator.machine.hardware import Hardware
from talos_stacks.simulator.machine.machine import SimulatedMachine
from talos_stacks.simulator.machine.pki import CertKeyPair, client_context
from talos_stacks.simulator.tools import ETCD, ETCDUTL
from talos_stacks.simulator.tools.kubernetes import ensure_programs
from tests.documents import document
from tests.simulator.machine.patches import install_on, installer
from tests.versions import CONTRACT, DEFAULT, INSTALLED_KUBERNETES

SPEED = 200.0  # simulated seconds per real second
Mode = ApplyConfigurationRequest
_networks = itertools.count(1)


@cache
def _own_loopback_range() -> str:
    """Return a /16 that no other test process uses. A socket reserves it until this process exits."""
    for prefix in (f"127.{octet}" for octet in range(100, 255)):
        with socket.socket() as reservation, contextlib.suppress(OSError):
            reservation.bind((f"{prefix}.0.1", TALOS_API_PORT))
            reservation.detach()
            return prefix
    raise AssertionError("no range of loopback addresses is free")


def etcd() -> Path:
    """Return the etcd binary: from LAB_ETCD, from PATH, or built once."""
    return Path(os.environ["LAB_ETCD"]) if "LAB_ETCD" in os.environ else ensure_tool(ETCD)


def _installation(image: str, contract: Contract) -> str:
    if not uses_documents(contract):
        return json.dumps({"machine": {"install": {"image": image}}})
    return install_on('disk.dev_path == "/dev/sda"', image)


async def until(condition: Callable[[], Any], description: str, within: float = 90.0) -> Any:
    """Poll a sync or async ``condition`` until it is true, and return its value. Fail after ``within`` real seconds."""
    deadline = time.monotonic() + within
    while True:
        value = condition()
        if inspect.isawaitable(value):
            value = await value
        if value:
            return value
        assert time.monotonic() < deadline, f"timed out after {within} s waiting for: {description}"
        await asyncio.sleep(0.02)


async def cancel_when(work: Coroutine[Any, Any, object], reached: Callable[[], object], description: str) -> None:
    """Run ``work`` and cancel it as soon as ``reached`` is true. Fail if it finishes first."""
    task = asyncio.ensure_future(work)
    await until(lambda: task.done() or reached(), description)
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task
    assert task.cancelled()


class PausableClock(Clock):
    """A clock that a test can pause, to inspect a state that would otherwise last only a moment."""

    def __init__(self, speed: float) -> None:
        super().__init__(speed)
        self._resumed = asyncio.Event()
        self._resumed.set()

    async def sleep(self, seconds: float, *, at_least: float = 0.0) -> None:
        await super().sleep(seconds, at_least=at_least)
        if seconds:
            await self._resumed.wait()

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        """Keep every simulated delay from ending during the block."""
        self._resumed.clear()
        try:
            yield
        finally:
            self._resumed.set()


@cache
def _service_account() -> KeyPair:
    """Generate one key for all labs. It is the only secret that differs between contracts, and is slow to generate."""
    return generate_secrets(CONTRACT).k8s_service_account


class Lab:
    """A simulation with its own range of loopback addresses."""

    def __init__(self, directory: Path, speed: float = SPEED, program: Path = Path("no-etcd")) -> None:
        self.network = f"{_own_loopback_range()}.{next(_networks)}"
        self.clock = PausableClock(speed)
        self.journal = Journal(directory / "journal.jsonl", self.clock)
        self.faults = Faults()
        self.simulation = Simulation(self.clock, self.journal, self.faults, program, directory / "machines")
        if program.is_absolute():
            self.simulation.etcdutl = ensure_tool(ETCDUTL)
        self.secrets = replace(generate_secrets("v1.6"), k8s_service_account=_service_account())
        self.vip = f"{self.network}.5"
        self.use(DEFAULT)

    async def machine(self, name: str, octet: int, **hardware: Any) -> SimulatedMachine:
        """Create a machine and power it on."""
        hardware.setdefault("talos_version", self.talos)
        raw = {"uuid": f"uuid-{name}", "name": name, "address": f"{self.network}.{octet}", **hardware}
        machine = SimulatedMachine(Hardware.read(raw), self.simulation)
        await machine.power_on()
        return machine

    async def in_maintenance(self, name: str, octet: int, **hardware: Any) -> SimulatedMachine:
        """Create a machine and wait until it is in maintenance mode."""
        machine = await self.machine(name, octet, **hardware)
        await until(lambda: machine.session and machine.session.stage == "maintenance", f"{name} in maintenance")
        return machine

    def use(self, versions: Mapping[str, str]) -> None:
        """Give the next machines and configurations these ``versions`` of a stack file."""
        self.talos, self.contract = versions["talos"], versions["contract"]
        self.kubernetes = versions["kubernetes"].removeprefix("v")

    def use_real_kubernetes(self) -> None:
        """Let the next control plane nodes run the real components, in a version that needs no build."""
        self.kubernetes = INSTALLED_KUBERNETES.removeprefix("v")
        self.simulation.kubernetes = ensure_programs(contract_of(INSTALLED_KUBERNETES), print)

    def configuration(self, name: str, role: str = "controlplane", *patches: str, vip: bool = False) -> str:
        """Generate a machine configuration for this lab's cluster, which installs the release that the machine booted.

        If that release is too old for the lab's contract or Kubernetes version, it gets the newest that it supports.
        """
        machine = self.simulation.find(name)
        talos = machine.hardware.talos_version if machine else self.talos
        contract = min(contract_of(self.contract), contract_of(talos))
        kubernetes = self.kubernetes
        support = SUPPORT.get(contract_of(talos))
        if support and contract_of(f"v{kubernetes}") > support.kubernetes_to:
            kubernetes = f"{support.kubernetes_to}.0".removeprefix("v")
        defaults = [document("HostnameConfig", hostname=name, auto="off"), _installation(installer(talos), contract)]
        if vip and role == "controlplane":
            defaults += self._vip_patches(contract)
        host = self.vip if vip else f"{self.network}.11"
        args = GenerateArgs(
            "demo",
            f"https://{host}:6443",
            role,
            self.secrets,
            talos_version=str(contract),
            kubernetes_version=kubernetes,
            patches=[*defaults, *patches],
            runs=self.talos,
        )
        return generate_configuration(args)

    def _vip_patches(self, contract: Contract) -> list[str]:
        if uses_documents(contract):
            return [document("DHCPv4Config", name="eth0"), document("Layer2VIPConfig", name=self.vip, link="eth0")]
        interface = {"interface": "eth0", "dhcp": True, "vip": {"ip": self.vip}}
        return [json.dumps({"machine": {"network": {"interfaces": [interface]}}})]

    def credentials(self) -> Credentials:
        """Return os:admin credentials."""
        pair = client_certificate(self.secrets.os)
        return Credentials(*(pem.encode() for pem in (self.secrets.os.crt, pair.crt, pair.key)))

    def admin(self, role: str = "os:admin") -> ssl.SSLContext:
        """Return a client TLS context for a role."""
        pair = client_certificate(self.secrets.os, role)
        key = pair.key.replace("ED25519 PRIVATE KEY", "PRIVATE KEY")
        return client_context(self.secrets.os.crt.encode(), CertKeyPair(pair.crt.encode(), key.encode()), h2=True)

    async def call(self, machine: SimulatedMachine, method: str, request: Any = None, **options: Any) -> Any:
        """Make a call and return its first response. ``options`` are the keyword arguments of ``stream``."""
        return (await self.stream(machine, method, request, **options))[0]

    async def stream(
        self,
        machine: SimulatedMachine,
        method: str,
        request: Any = None,
        *,
        role: str = "os:admin",
        metadata: Sequence[tuple[str, str]] = (),
        tls: ssl.SSLContext | None = None,
    ) -> list[Any]:
        """Make a call and return all of its responses."""
        path = next(path for path in METHODS if path.endswith((f"/{method}", f".{method}")))
        handler = METHODS[path]
        address = machine.session.address if machine.session else machine.hardware.address
        channel = Channel(address, 50000, ssl=tls or self.admin(role), status_details_codec=NoDetails())
        try:
            async with channel.request(
                path, handler.cardinality, handler.request_type, handler.reply_type, metadata=list(metadata), timeout=60
            ) as stream:
                await stream.send_message(
                    request or (Empty() if handler.request_type is Empty else handler.request_type()), end=True
                )
                return [response async for response in stream]
        finally:
            channel.close()

    async def is_reachable(self, machine: SimulatedMachine) -> bool:
        """Return whether the Talos API responds to an authenticated client."""
        try:
            return bool((await self.call(machine, "Version")).messages)
        except OSError, StreamTerminatedError:
            return False

    async def apply(self, machine: SimulatedMachine, text: str, mode: Any = Mode.AUTO, **options: Any) -> Any:
        """Apply a configuration, without a client certificate if the machine is in maintenance mode."""
        request = ApplyConfigurationRequest(data=text.encode(), mode=mode, dry_run=options.pop("dry_run", False))
        if machine.session and not machine.session.configured:
            options.setdefault("tls", insecure())
        response: ApplyConfigurationResponse = await self.call(machine, "ApplyConfiguration", request, **options)
        return response.messages[0]

    async def bootstrap(self, machine: SimulatedMachine) -> None:
        """Retry the Bootstrap call until it succeeds."""

        async def accepted() -> bool:
            try:
                await self.call(machine, "Bootstrap", BootstrapRequest())
            except OSError, GRPCError, StreamTerminatedError:
                return False
            return True

        await until(accepted, "bootstrap")

    def named(self, name: str) -> SimulatedMachine:
        """Return a machine by name."""
        machine = self.simulation.find(name)
        assert machine, f"there is no machine {name}"
        return machine

    def events(self, event: str, machine: str | None = None) -> list[dict[str, Any]]:
        """Return the journal entries of one event, optionally for one machine."""
        return self.journal.events(event, machine)


def has_booted(machine: SimulatedMachine) -> bool:
    """Return whether the machine has finished booting."""
    session = machine.session
    etcd = session.etcd if session else None
    return session is not None and session.stage in {"running", "maintenance"} and (etcd is None or etcd.healthy)


def insecure() -> ssl.SSLContext:
    """Return a TLS context that verifies nothing and has no client certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2"])
    return context


async def running(directory: Path, program: Path | None = None) -> AsyncIterator[Lab]:
    """Yield a lab, then stop it and assert that no simulator task crashed."""
    lab = Lab(directory, program=program or Path("no-etcd"))
    try:
        yield lab
    finally:
        await lab.simulation.stop()
        lab.journal.close()
    assert lab.events("defect") == []


async def bring_up(lab: Lab, names: Sequence[str] = ("cp1", "cp2", "cp3", "w1")) -> None:
    """Bring up a cluster. A third control plane takes longest, because etcd admits it only after five seconds."""
    for name in names:
        role, tens = ("worker", 20) if name.startswith("w") else ("controlplane", 10)
        machine = await lab.in_maintenance(name, tens + int(name[-1]))
        await lab.apply(machine, lab.configuration(name, role, vip=True))
    await lab.bootstrap(lab.named("cp1"))
    control_planes = sum(name.startswith("cp") for name in names)
    await until(lambda: len(lab.events("etcd-voting")) == control_planes - 1, "all members to vote")
    await until(lambda: len(lab.events("kubelet-joined")) == len(names), "all nodes")
    await until(lambda: len(lab.events("apiserver-up")) == control_planes, "all API servers")
    await until(lambda: lab.events("vip-taken"), "a VIP holder")


def cluster_of(*names: str) -> Any:
    """Return a fixture that a module assigns to ``cluster`` if these nodes are enough for its tests."""

    @pytest_asyncio.fixture(scope="module", loop_scope="module")
    async def cluster(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Lab]:
        async for lab in running(tmp_path_factory.mktemp("cluster"), etcd()):
            await bring_up(lab, names)
            yield lab

    return cluster
