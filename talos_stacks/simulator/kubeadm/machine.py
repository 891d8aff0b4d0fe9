"""A kubeadm machine: power, persistent files, a kubelet and, on a control plane node, static pods."""

import asyncio
import shutil
from functools import partial
from typing import Any

from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.kubeadm import manifests
from talos_stacks.simulator.kubeadm.control_plane import KubeadmControlPlane
from talos_stacks.simulator.kubeadm.description import NodeSpec
from talos_stacks.simulator.kubeadm.etcd import StackedEtcd
from talos_stacks.simulator.kubeadm.host import KubeadmHost
from talos_stacks.simulator.kubeadm.site import KubeadmEnvironment
from talos_stacks.simulator.machine.child import ChildProcess
from talos_stacks.simulator.machine.kubernetes.kubelet import PodlessKubelet
from talos_stacks.simulator.machine.powered import PoweredMachine
from talos_stacks.simulator.machine.services.etcd_process import peer_url


class KubeadmMachine(PoweredMachine):
    """Owns the files below ``root``. The Node is named ``node.name``, which may differ from the name in the lab."""

    def __init__(self, node: NodeSpec, name: str, site: KubeadmEnvironment) -> None:
        """Create the machine, powered off. The files of a control plane node must exist already."""
        super().__init__(name, site.simulation)
        self.node, self._site = node, site
        self.member = 0
        self.root = site.root(node)
        self.etcd: StackedEtcd | None = None
        self.control_plane: KubeadmControlPlane | None = None
        if node.is_control_plane:
            self.control_plane = KubeadmControlPlane(
                self.root, node.address, site.programs, site.simulation.clock, self._record_apiserver_up
            )
            child = ChildProcess(site.etcd, self.root / "etcd.log")
            pki = self.root / "etc/kubernetes/pki"
            founder = node is site.description.control_planes[0]
            self.etcd = StackedEtcd(self, site.simulation.members, child, pki, node.address, founder=founder)
        self.kubelet = PodlessKubelet(KubeadmHost(node, name, site, self.control_plane), site.simulation.clock)
        self.record(JournalEvent.REGISTERED, address=node.address, kubeadm=True)

    async def power_on(self) -> None:
        """Power the machine on, unless it is on already."""
        if not self._task:
            self._start_task("running", self._run())

    async def shut_down(self) -> None:
        """Shut down like `sudo poweroff`: the API server finishes its in-flight requests."""
        if self.control_plane and self._task:
            await self.control_plane.stop()
        await self.power_off()

    async def join(self) -> None:
        """Reinstall the machine and join it to the cluster, like `kubeadm join`."""
        await self.power_off()
        self.kubelet.stop()
        if self.etcd:
            self.member = 0
            shutil.rmtree(self.root / "var/lib/etcd", ignore_errors=True)
            others = (node.address for node in self._site.description.control_planes if node != self.node)
            self.etcd.join([*others])
        await self.power_on()

    async def delete(self) -> None:
        """Remove the machine with its disk."""
        self.record(JournalEvent.DELETED)
        await self.power_off()
        shutil.rmtree(self.root, ignore_errors=True)

    def describe(self) -> dict[str, Any]:
        """Return the machine's status, with the same keys as for a Talos machine."""
        etcd = self.etcd
        state = "Running" if etcd and etcd.alive else "Stopped"
        return {
            "uuid": f"kubeadm-{self.node.name}",
            "name": self.name,
            "address": self.node.address,
            "mac": "",
            "platform": "kubeadm",
            "stage": self.stage,
            "role": self.node.role,
            "hostname": self.node.name,
            "cluster": str(self._site.description.overrides.get("clusterName", "kubernetes")),
            "talos": "-",
            "schematic": "",
            "etcd": {"state": state, "healthy": etcd.healthy, "member": f"{self.member:016x}"} if etcd else None,
            "joined": self.kubelet.joined,
            "vips": self.control_plane.vips if self.control_plane else [],
            "faults": self.simulation.faults.active(self.name),
        }

    def _record_apiserver_up(self) -> None:
        self.record(JournalEvent.APISERVER_UP)

    async def _run(self) -> None:
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self.kubelet.run())
                if self.etcd and self.control_plane:
                    stalls = partial(self.fault_value, "etcd-slow", "stalls")
                    tasks.create_task(
                        self.etcd.run(self._etcd_arguments(self.control_plane), self.simulation.clock, stalls)
                    )
                    tasks.create_task(self._run_control_plane(self.etcd, self.control_plane))
        finally:
            self.kubelet.kill()
            if self.etcd:
                await self.etcd.kill()

    async def _run_control_plane(self, etcd: StackedEtcd, control_plane: KubeadmControlPlane) -> None:
        while not etcd.healthy:  # without etcd, the API server would exit and restart only much later
            await asyncio.sleep(0.1)
        await control_plane.supervise()

    def _etcd_arguments(self, control_plane: KubeadmControlPlane) -> dict[str, str]:
        """Return the manifest's arguments, changed so that all members start together. kubeadm adds them one by one.

        The peer client certificate has no IP SAN, because on loopback a connection can come from any of the addresses.
        """
        arguments = dict(control_plane.pods[manifests.ETCD].arguments(self.root, self.node.address))
        initial_members = (f"{node.name}={peer_url(node.address)}" for node in self._site.description.control_planes)
        client = self.root / "etc/kubernetes/pki/apiserver-etcd-client"
        return arguments | {
            "initial-cluster": ",".join(initial_members),
            "peer-client-cert-file": f"{client}.crt",
            "peer-client-key-file": f"{client}.key",
            "unsafe-no-fsync": "true",
            "log-level": "warn",
        }
