"""Walk one simulated cluster through the recorded states, and record it as real Talos was recorded."""

from collections.abc import Awaitable, Callable
from functools import partial

from talos_stacks.clients.talos import Client, Credentials, TalosError
from talos_stacks.lifecycle.health.local_etcd import LocalEtcd, read_local_etcd
from talos_stacks.machinery import client_certificate
from talos_stacks.simulator.image_factory.images import Registry
from talos_stacks.simulator.machine.machine import SimulatedMachine
from tests.contract.calls import ADMIN, ETCD_BACKUP, OPERATOR, READER, Inputs
from tests.contract.phases import Phase, follow, is_ready
from tests.contract.recorder import record_again
from tests.contract.recordings import STATES, Document, find, recorded_version
from tests.simulator.machine.lab import Lab, has_booted, until
from tests.simulator.machine.patches import installer

_TIMEOUT = 60.0  # seconds
(_SCHEMATIC,) = Registry().schematics


class Walk:
    """Three control planes and a worker that run the Talos version of one folder of recordings."""

    def __init__(self, lab: Lab, folder: str) -> None:
        self.recordings: dict[str, Document] = {}
        """The simulator's recordings, by the names of the real ones."""
        self.timelines: dict[str, list[Phase]] = {}
        """The phases that the simulator went through, by the names of the real timelines."""
        self._lab = lab
        self._folder = folder
        self._version = recorded_version(folder)
        contract = folder if folder >= "v1.15" else "v1.12"  # as on the recorded machines
        lab.use({"talos": self._version, "kubernetes": "v1.35.0", "contract": contract})
        self._credentials = {role: _credentials(lab, role) for role in (ADMIN, OPERATOR, READER, ETCD_BACKUP)}

    async def run(self) -> None:
        """Record every state that the folder has."""
        first, second, third, worker = [
            await self._lab.in_maintenance(name, octet, schematic=_SCHEMATIC)
            for name, octet in {"cp-1": 11, "cp-2": 12, "cp-3": 13, "w-1": 21}.items()
        ]
        await self._first_control_plane(first)
        await self._join(second, third, worker)
        await self._record("controlplane-healthy", first)
        await self._record("worker-healthy", worker)
        await self._follow("timeline-reboot", second, Client.reboot)
        reset = partial(Client.reset, reboot=True, labels=("STATE", "EPHEMERAL"))
        await self._follow("timeline-reset-graceful", third, reset)
        await self._lose_etcd(first, second, third)

    async def _first_control_plane(self, machine: SimulatedMachine) -> None:
        if not await self._record("maintenance", machine):  # its last call applies the configuration
            await self._configure(machine)
        await until(lambda: machine.session and machine.session.kubelet.running, "the kubelet runs")
        await until(
            partial(self._local_etcd, machine, lambda etcd: etcd.awaits_bootstrap), "etcd waits for the bootstrap"
        )
        if await self._record("controlplane-before-bootstrap", machine):  # its last call asks for a recovery
            await until(partial(self._local_etcd, machine, lambda etcd: etcd.failure), "the recovery fails")
            await until(lambda: machine.session.stage == "running", "the boot ends without etcd")
            await self._record("controlplane-bootstrap-recover-without-snapshot", machine)
        await self._lab.bootstrap(machine)

    async def _join(self, second: SimulatedMachine, third: SimulatedMachine, worker: SimulatedMachine) -> None:
        await self._configure(second)
        await self._configure(worker)
        await until(lambda: has_booted(second) and self._lab.events("etcd-voting"), "two voting members")
        self._lab.faults.set(third.name, "etcd-behind")
        await self._configure(third)
        await until(partial(self._is_settled_learner, third), "a learner on a node that is ready")
        await self._record("controlplane-learner", third)
        self._lab.faults.clear(third.name, "etcd-behind")
        await self._until_all_are_ready()

    async def _lose_etcd(self, first: SimulatedMachine, second: SimulatedMachine, third: SimulatedMachine) -> None:
        kill = third.session.etcd.process.kill
        with self._lab.clock.paused():  # the service does not restart
            await self._record("controlplane-etcd-killed-during-snapshot", third, during_snapshot=kill)
            await kill()
            await until(partial(self._etcd_is, third, "Waiting"), "etcd waits for its restart")
            await self._record("controlplane-etcd-just-killed", third)
        await second.power_off()
        await third.power_off()
        await until(partial(self._has_lost_quorum, first), "the loss of the quorum")
        await self._record("controlplane-quorum-lost", first)

    async def _record(
        self, state: str, machine: SimulatedMachine, during_snapshot: Callable[[], Awaitable[object]] | None = None
    ) -> bool:
        """Make the calls of the real recording; return whether there is one."""
        name = f"{self._folder}/{state}"
        if name not in STATES:
            return False
        inputs = Inputs(self._configuration(machine), installer(self._version), _TIMEOUT, during_snapshot)
        self.recordings[name] = await record_again(name, machine.hardware.address, self._credentials, inputs)
        return True

    async def _follow(
        self, timeline: str, machine: SimulatedMachine, start: Callable[[Client], Awaitable[object]]
    ) -> None:
        name = f"{self._folder}/{timeline}"
        if name not in find(timeline):
            return
        begin, configure = partial(self._query, machine, start), partial(self._configure, machine)
        self.timelines[name] = await follow(self._lab, machine, name, begin, configure)
        await self._until_all_are_ready()

    async def _until_all_are_ready(self) -> None:
        for machine in self._lab.simulation.machines.values():
            await until(partial(is_ready, self._lab, machine), f"{machine.name} is ready")

    def _configuration(self, machine: SimulatedMachine) -> str:
        role = "controlplane" if machine.name.startswith("cp") else "worker"
        return self._lab.configuration(machine.name, role)

    async def _configure(self, machine: SimulatedMachine) -> None:
        await self._lab.apply(machine, self._configuration(machine))

    async def _query(self, machine: SimulatedMachine, query: Callable[[Client], Awaitable]):
        """Return the result of a query as an administrator, or None if it fails."""
        try:
            async with Client(machine.hardware.address, self._credentials[ADMIN]) as client:
                return await query(client)
        except TalosError:
            return None

    async def _etcd_is(self, machine: SimulatedMachine, state: str) -> bool:
        etcd = (await self._query(machine, Client.services) or {}).get("etcd")
        return etcd is not None and etcd.state == state

    async def _local_etcd(self, machine: SimulatedMachine, test: Callable[[LocalEtcd], object]) -> bool:
        """Like the recorded machines, one that reports its membership must have tried to join since."""
        etcd = await self._query(machine, read_local_etcd)
        return bool(etcd and test(etcd) and (etcd.membership is None or "member list" in etcd.membership.error))

    async def _is_settled_learner(self, machine: SimulatedMachine) -> bool:
        if not (machine.session and machine.session.kubelet.joined and "learner" in machine.session.etcd.message):
            return False
        status = await self._query(machine, Client.etcd_status)
        return bool(status and status.leader and status.storage_version)

    async def _has_lost_quorum(self, machine: SimulatedMachine) -> bool:
        status = await self._query(machine, Client.etcd_status)
        return status is not None and not status.leader and not machine.session.etcd.healthy


def _credentials(lab: Lab, role: str) -> Credentials:
    pair = client_certificate(lab.secrets.os, role)
    return Credentials(*(pem.encode() for pem in (lab.secrets.os.crt, pair.crt, pair.key)))
