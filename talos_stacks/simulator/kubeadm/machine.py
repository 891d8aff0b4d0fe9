"""A machine of a kubeadm cluster: power, files that outlive it, a kubelet, and on control planes static pods."""

import asyncio
import shutil
from functools import partial
from typing import Any

from talos_stacks.simulator.kubeadm import manifests
from talos_stacks.simulator.kubeadm.control_plane import KubeadmControlPlane
from talos_stacks.simulator.kubeadm.description import Part
from talos_stacks.simulator.kubeadm.etcd import StackedEtcd
from talos_stacks.simulator.kubeadm.host import KubeadmHost
from talos_stacks.simulator.kubeadm.site import Site
from talos_stacks.simulator.machine.child import Child
from talos_stacks.simulator.machine.kubernetes.kubelet import PodlessKubelet
from talos_stacks.simulator.machine.powered import Powered
from talos_stacks.simulator.machine.services.etcd_process import peer_url


class KubeadmMachine(Powered):
    """Owns its power and everything below ``root``. Its Node's name is ``part.name``, whatever the lab calls it."""

    def __init__(self, part: Part, name: str, site: Site) -> None:
        """A machine without power; the files of a control plane are written already."""
        super().__init__(name, site.world)
        self.part, self._site = part, site
        self.member = 0
        self.root = site.root(part)
        self.etcd: StackedEtcd | None = None
        self.plane: KubeadmControlPlane | None = None
        if part.is_control_plane:
            self.plane = KubeadmControlPlane(self.root, part.address, site.programs, site.world.clock, self._api_is_up)
            child = Child(site.etcd, self.root / "etcd.log")
            pki = self.root / "etc/kubernetes/pki"
            founder = part is site.description.control_planes[0]
            self.etcd = StackedEtcd(self, site.world.members, child, pki, part.address, founder=founder)
        self.kubelet = PodlessKubelet(KubeadmHost(part, name, site, self.plane), site.world.clock)
        self.record("registered", address=part.address, kubeadm=True)

    async def power_on(self) -> None:
        """Press the button; a machine that runs takes no notice."""
        if not self._life:
            self._begin("running", self._live())

    async def shut_down(self) -> None:
        """Switch it off as `sudo poweroff` does: its API server answers what it was asked."""
        if self.plane and self._life:
            await self.plane.stop()
        await self.power_off()

    async def join(self) -> None:
        """Install it anew, and have it join with kubeadm."""
        await self.power_off()
        self.kubelet.stop()
        if self.etcd:
            self.member = 0
            shutil.rmtree(self.root / "var/lib/etcd", ignore_errors=True)
            others = (part.address for part in self._site.description.control_planes if part != self.part)
            self.etcd.join([*others])
        await self.power_on()

    async def delete(self) -> None:
        """Remove the machine with its disk."""
        self.record("deleted")
        await self.power_off()
        shutil.rmtree(self.root, ignore_errors=True)

    def describe(self) -> dict[str, Any]:
        """Plain data about it, as of a Talos machine."""
        etcd = self.etcd
        state = "Running" if etcd and etcd.alive else "Stopped"
        return {
            "uuid": f"kubeadm-{self.part.name}",
            "name": self.name,
            "address": self.part.address,
            "mac": "",
            "platform": "kubeadm",
            "stage": self.stage,
            "role": self.part.role,
            "hostname": self.part.name,
            "cluster": str(self._site.description.given.get("clusterName", "kubernetes")),
            "talos": "-",
            "schematic": "",
            "etcd": {"state": state, "healthy": etcd.healthy, "member": f"{self.member:016x}"} if etcd else None,
            "joined": self.kubelet.joined,
            "vips": self.plane.shared if self.plane else [],
            "faults": self.world.faults.active(self.name),
        }

    def _api_is_up(self) -> None:
        self.record("apiserver-up")

    async def _live(self) -> None:
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self.kubelet.run())
                if self.etcd and self.plane:
                    stalls = partial(self.fault_value, "etcd-slow", "stalls")
                    tasks.create_task(self.etcd.run(self._etcd_arguments(self.plane), self.world.clock, stalls))
                    tasks.create_task(self._serve(self.etcd, self.plane))
        finally:
            self.kubelet.cut()
            if self.etcd:
                await self.etcd.cut()

    async def _serve(self, etcd: StackedEtcd, plane: KubeadmControlPlane) -> None:
        while not etcd.healthy:  # an API server that finds no etcd ends, and is started again much later
            await asyncio.sleep(0.1)
        await plane.keep_up()

    def _etcd_arguments(self, plane: KubeadmControlPlane) -> dict[str, str]:
        """Those of the manifest. All control planes begin together, where kubeadm lets them join one by one.

        The certificate shown to other members has no address in it: on a loopback every caller may have any of them.
        """
        found = dict(plane.pods[manifests.ETCD].arguments(self.root, self.part.address))
        begin = (f"{part.name}={peer_url(part.address)}" for part in self._site.description.control_planes)
        client = self.root / "etc/kubernetes/pki/apiserver-etcd-client"
        return found | {
            "initial-cluster": ",".join(begin),
            "peer-client-cert-file": f"{client}.crt",
            "peer-client-key-file": f"{client}.key",
            "unsafe-no-fsync": "true",
            "log-level": "warn",
        }
