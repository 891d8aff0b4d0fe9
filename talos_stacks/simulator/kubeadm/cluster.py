"""A whole kubeadm cluster: brought up once, before any Talos machine boots."""

import asyncio
import shutil
from collections.abc import Coroutine, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from talos_stacks.simulator.kubeadm.control_plane import KubeadmControlPlane
from talos_stacks.simulator.kubeadm.keepalived import keepalived
from talos_stacks.simulator.kubeadm.machine import KubeadmMachine
from talos_stacks.simulator.kubeadm.objects import objects
from talos_stacks.simulator.kubeadm.phases import Kubeadm, KubeadmError
from talos_stacks.simulator.kubeadm.site import Site
from talos_stacks.simulator.tools.kubernetes import KUBEADM

_UP = 180.0  # real seconds


class Cluster:
    """Owns the machines, the address that they share, and the bootstrap token."""

    def __init__(self, site: Site, vip: str = "", taken: Sequence[str] = ()) -> None:
        """Nothing is there yet. ``vip`` is the address that keepalived holds, empty with a load balancer in front.

        Machines whose names are ``taken`` by others are called kubeadm-NAME in the lab.
        """
        self._site, self._vip, self._taken = site, vip, taken
        self._kubeadm = Kubeadm(site.programs / KUBEADM, site.description, site.token)
        self.machines: list[KubeadmMachine] = []
        self._tasks: set[asyncio.Task[None]] = set()
        site.world.faults.watch(self._fault_switched)

    def find(self, name: str) -> KubeadmMachine | None:
        """Return a machine by name, address or uuid."""
        names = ((machine, machine.describe()) for machine in self.machines)
        return next(
            (machine for machine, known in names if name in (known["name"], known["address"], known["uuid"])), None
        )

    async def start(self) -> None:
        """Bring it up; raises KubeadmError where that fails."""
        site = self._site
        site.world.journal.keep_secret([site.token, site.token.partition(".")[2]])
        first, *others = site.description.control_planes
        await self._kubeadm.write(first, site.root(first), None)
        await asyncio.gather(*(self._kubeadm.write(part, site.root(part), site.root(first)) for part in others))
        for part in site.description.parts:
            site.root(part).mkdir(parents=True, mode=0o700, exist_ok=True)
            name = f"kubeadm-{part.name}" if part.name in self._taken else part.name
            self.machines.append(KubeadmMachine(part, name, site))
        beginning = self.machines[site.description.parts.index(first)]
        for machine in self.machines:
            await machine.power_on()
        if self._vip:
            self._spawn(keepalived(self._vip, self.machines, site.world))
        try:
            async with asyncio.timeout(_UP):
                await self._admit(beginning)
                while not all(machine.kubelet.joined for machine in self.machines):
                    await asyncio.sleep(0.1)
                await self._kubeadm.finish(first, beginning.root)
                while not all(machine.kubelet.ready for machine in self.machines):
                    await asyncio.sleep(0.1)
        except TimeoutError as error:
            missing = ", ".join(machine.name for machine in self.machines if not machine.kubelet.ready)
            raise KubeadmError(f"after {_UP:.0f} s the kubeadm cluster is not up; not ready: {missing}") from error

    async def stop(self) -> None:
        """Power everything off for good."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*(machine.delete() for machine in self.machines))

    def hand_over(self, folder: Path) -> None:
        """Write what the cluster's owner has: the PKI directory, an administrator's kubeconfig, a bootstrap token."""
        kubernetes = self._site.root(self._site.description.control_planes[0]) / "etc/kubernetes"
        folder.mkdir(mode=0o700, exist_ok=True)
        shutil.copytree(kubernetes / "pki", folder / "pki", dirs_exist_ok=True)
        shutil.copy2(kubernetes / "admin.conf", folder / "admin.conf")
        (folder / "token").touch(mode=0o600)
        (folder / "token").write_text(f"{self._site.token}\n")

    async def _admit(self, machine: KubeadmMachine) -> None:
        plane = machine.plane
        assert plane  # noqa: S101 - a control plane
        while not plane.running or (self._vip and not any(m.plane and m.plane.shared for m in self.machines)):
            await asyncio.sleep(0.1)
        for path, new in objects():
            await plane.call(path, "POST", new)
        await self._kubeadm.admit(machine.part, machine.root)

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _fault_switched(self, name: str, fault: str, on: bool) -> None:
        if machine := self.find(name):
            machine.record("fault", fault=fault, on=on)
            working = next((each for each in self.machines if each.plane and each.plane.running), None)
            if fault == "token-expired" and working and working.plane:
                self._spawn(self._expire(working.plane) if on else self._kubeadm.admit(working.part, working.root))

    async def _expire(self, plane: KubeadmControlPlane) -> None:
        """Let the token end now; the controller manager removes it then, as it does at its time."""
        path = f"/api/v1/namespaces/kube-system/secrets/bootstrap-token-{self._site.token.partition('.')[0]}"
        now = {"stringData": {"expiration": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}}
        while (answer := await plane.call(path, "PATCH", now)) is None or answer.status >= 500:
            await asyncio.sleep(1.0)  # another fault may have taken etcd's leader
