"""A simulated kubeadm cluster and its VIP. It starts once, before any Talos machine boots."""

import asyncio
import shutil
from collections.abc import Coroutine, Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.kubeadm import phases
from talos_stacks.simulator.kubeadm.control_plane import KubeadmControlPlane
from talos_stacks.simulator.kubeadm.machine import KubeadmEnvironment, KubeadmMachine
from talos_stacks.simulator.kubeadm.phases import Kubeadm, KubeadmError
from talos_stacks.simulator.machine.environment import Simulation
from talos_stacks.simulator.machine.invariants import TWO_OWNERS
from talos_stacks.simulator.tools.kubernetes import KUBEADM

_OFF = "keepalived-off"
"""The fault that stops keepalived on a machine."""
_STOPPED = (_OFF, "kube-vip-off")
_INTERVAL = 0.5  # real seconds

_START_TIMEOUT = 180.0  # real seconds


class KubeadmCluster:
    """The machines, the VIP and the bootstrap token of a kubeadm cluster."""

    def __init__(self, site: KubeadmEnvironment, vip: str = "", reserved_names: Sequence[str] = ()) -> None:
        """Prepare the cluster.

        Args:
            site: The settings and programs that the machines share.
            vip: The address that keepalived holds. Empty if the cluster has a load balancer.
            reserved_names: Names that other machines use. A kubeadm machine with such a name becomes kubeadm-NAME.
        """
        self._site, self._vip, self._reserved_names = site, vip, reserved_names
        self._kubeadm = Kubeadm(site.programs / KUBEADM, site.description, site.token)
        self.machines: list[KubeadmMachine] = []
        self._tasks: set[asyncio.Task[None]] = set()
        site.simulation.has_cni_daemon_set = True
        site.simulation.has_own_cloud_controller = True
        site.simulation.faults.watch(self._on_fault_change)

    def find(self, name: str) -> KubeadmMachine | None:
        names = ((machine, machine.describe()) for machine in self.machines)
        return next(
            (machine for machine, details in names if name in (details["name"], details["address"], details["uuid"])),
            None,
        )

    async def start(self) -> None:
        """Start the cluster and wait for every Node to be ready. Raises KubeadmError on failure."""
        site = self._site
        site.simulation.journal.add_secrets([site.token, site.token.partition(".")[2]])
        first, *others = site.description.control_planes
        await self._kubeadm.write(first, site.root(first), None)
        await asyncio.gather(*(self._kubeadm.write(node, site.root(node), site.root(first)) for node in others))
        for node in site.description.nodes:
            site.root(node).mkdir(parents=True, mode=0o700, exist_ok=True)
            name = f"kubeadm-{node.name}" if node.name in self._reserved_names else node.name
            self.machines.append(KubeadmMachine(node, name, site))
        founder = self.machines[site.description.nodes.index(first)]
        for machine in self.machines:
            await machine.power_on()
        if self._vip:
            self._spawn(_keepalived(self._vip, self.machines, site.simulation))
        try:
            async with asyncio.timeout(_START_TIMEOUT):
                await self._allow_joining(founder)
                while not all(machine.kubelet.joined for machine in self.machines):
                    await asyncio.sleep(0.1)
                await self._kubeadm.install_addons(first, founder.root)
                if site.description.is_kubespray and founder.control_plane:
                    await phases.use_local_proxy(founder.control_plane)
                while not all(machine.kubelet.ready for machine in self.machines):
                    await asyncio.sleep(0.1)
        except TimeoutError as error:
            missing = ", ".join(machine.name for machine in self.machines if not machine.kubelet.ready)
            raise KubeadmError(
                f"the kubeadm cluster did not start within {_START_TIMEOUT:.0f} s; nodes not ready: {missing}"
            ) from error

    async def stop(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*(machine.delete() for machine in self.machines))

    def export_credentials(self, folder: Path) -> None:
        """Write the cluster's credentials to a folder: the PKI directory, an admin kubeconfig and a bootstrap token."""
        kubernetes = self._site.root(self._site.description.control_planes[0]) / "etc/kubernetes"
        folder.mkdir(mode=0o700, exist_ok=True)
        shutil.copytree(kubernetes / "pki", folder / "pki", dirs_exist_ok=True)
        shutil.copy2(kubernetes / "admin.conf", folder / "admin.conf")
        (folder / "token").touch(mode=0o600)
        (folder / "token").write_text(f"{self._site.token}\n", encoding="utf-8")

    async def _allow_joining(self, machine: KubeadmMachine) -> None:
        control_plane = machine.control_plane
        assert control_plane  # noqa: S101 - a control plane
        while not control_plane.running or (
            self._vip and not any(m.control_plane and m.control_plane.vips for m in self.machines)
        ):
            await asyncio.sleep(0.1)
        for path, new in phases.objects():
            await control_plane.call(path, "POST", new)
        await self._kubeadm.create_bootstrap_token(machine.node, machine.root)

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _on_fault_change(self, name: str, fault: str, on: bool) -> None:
        if machine := self.find(name):
            machine.record(JournalEvent.FAULT, fault=fault, on=on)
            serving = next(
                (other for other in self.machines if other.control_plane and other.control_plane.running), None
            )
            if fault == "token-expired" and serving and serving.control_plane:
                self._spawn(
                    self._expire_token(serving.control_plane)
                    if on
                    else self._kubeadm.create_bootstrap_token(serving.node, serving.root)
                )

    async def _expire_token(self, control_plane: KubeadmControlPlane) -> None:
        """Expire the bootstrap token now. The controller manager then deletes it, like any expired token."""
        path = f"/api/v1/namespaces/kube-system/secrets/bootstrap-token-{self._site.token.partition('.')[0]}"
        patch = {"stringData": {"expiration": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}}
        while (response := await control_plane.call(path, "PATCH", patch)) is None or response.status >= 500:
            await asyncio.sleep(1.0)  # another fault may have left etcd without a leader


async def _keepalived(ip: str, machines: Sequence[KubeadmMachine], simulation: Simulation) -> None:
    """Keep the VIP on the first machine whose API server runs, until canceled. A working holder is not preempted.

    keepalived is unaware of Talos's VIP election. If both claim the VIP, packets reach either, which is a violation.
    """
    holder: KubeadmMachine | None = None
    reported = False
    while True:
        eligible = [
            machine
            for machine in machines
            if machine.control_plane and machine.control_plane.running and not any(map(machine.fault, _STOPPED))
        ]
        if holder and holder not in eligible:
            if holder.control_plane:
                holder.control_plane.release(ip)
            holder.record(JournalEvent.VIP_RELEASED, ip=ip)
            holder = None
        if eligible and not holder and eligible[0].control_plane and await eligible[0].control_plane.hold(ip):
            holder = eligible[0]
            holder.record(JournalEvent.VIP_TAKEN, ip=ip)
        rival = next(_talos_candidates(ip, simulation), "") if holder else ""
        if holder and rival and not reported:
            simulation.journal.violation(TWO_OWNERS, rival, ip=ip, other=holder.name)
        reported = bool(rival)
        await asyncio.sleep(_INTERVAL)


def _talos_candidates(ip: str, simulation: Simulation) -> Iterator[str]:
    """Yield the Talos machines that would claim the VIP. Any of them with a healthy etcd member can be elected."""
    for machine in simulation.machines.values():
        session = machine.session
        if session and session.etcd and session.etcd.healthy and any(vip.ip == ip for vip in session.vips):
            yield machine.name
