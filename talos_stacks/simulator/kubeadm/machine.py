"""A kubeadm machine: power, persistent files, a kubelet and, on a control plane node, static pods."""

import asyncio
import secrets
import shutil
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.kubeadm import control_plane as manifests
from talos_stacks.simulator.kubeadm.control_plane import KubeadmControlPlane, StackedEtcd
from talos_stacks.simulator.kubeadm.description import ClusterSpec, NodeSpec
from talos_stacks.simulator.kubeadm.phases import local_proxy
from talos_stacks.simulator.machine.child import ChildProcess
from talos_stacks.simulator.machine.environment import PoweredMachine, Simulation
from talos_stacks.simulator.machine.kubernetes.kubelet import PodlessKubelet
from talos_stacks.simulator.machine.services.etcd_member import peer_url

_ROLE = "node-role.kubernetes.io/control-plane"


def _new_token() -> str:
    return f"{secrets.token_hex(3)}.{secrets.token_hex(8)}"


@dataclass(frozen=True)
class KubeadmEnvironment:
    """Shared settings of a kubeadm cluster.

    ``programs`` is the folder with kubeadm and the control plane binaries other than ``etcd``. ``token`` is the
    bootstrap token that nodes join with.
    """

    description: ClusterSpec
    simulation: Simulation
    programs: Path
    etcd: Path
    token: str = field(default_factory=_new_token, repr=False)

    def root(self, node: NodeSpec) -> Path:
        """Return the folder that is ``/`` on a machine."""
        return self.simulation.workdir / "kubeadm" / node.name


class KubeadmHost:
    """Implements the kubelet's ``Host`` protocol. ``control_plane`` is None on a worker."""

    has_pod_network = False
    """The CNI plugin comes from a DaemonSet."""

    def __init__(
        self, node: NodeSpec, lab_name: str, site: KubeadmEnvironment, control_plane: KubeadmControlPlane | None
    ) -> None:
        """``lab_name`` is the machine's name in the journal."""
        self.name, self.address = node.name, node.address
        self._lab_name, self._site, self._control_plane = lab_name, site, control_plane
        first = site.root(site.description.control_planes[0])
        self.authority = (first / "etc/kubernetes/pki/ca.crt").read_bytes()
        """The cluster CA, which a joining node reads from ``cluster-info``."""

    @property
    def token(self) -> str:
        return self._site.token

    def servers(self) -> Sequence[tuple[str, int]]:
        """Return the local API server on a control plane node, then the cluster endpoint.

        A local proxy knows only the control plane nodes that the cluster started with.
        """
        if self._has_local_proxy:
            return [(node.address, KUBERNETES_API_PORT) for node in self._site.description.control_planes]
        host, _, port = self._site.description.endpoint.rpartition(":")
        return [(self.address, KUBERNETES_API_PORT), (host, int(port))] if self._control_plane else [(host, int(port))]

    def serves_api_locally(self, port: int) -> bool:
        """Return whether the API server or a local proxy listens at this port of 127.0.0.1."""
        return port == KUBERNETES_API_PORT and bool(self._control_plane or self._has_local_proxy)

    @property
    def _has_local_proxy(self) -> bool:
        return self._site.description.is_kubespray and not self._control_plane

    def server_name(self) -> str | None:
        """Return None: each server's certificate is verified against the host that the kubelet connects to."""
        return None

    def node(self) -> dict[str, Any]:
        """Return the Node, with what ``kubeadm init phase mark-control-plane`` sets on it."""
        labels = {"kubernetes.io/hostname": self.name, "kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"}
        if self._control_plane:
            labels |= {_ROLE: "", "node.kubernetes.io/exclude-from-external-load-balancers": ""}
        addresses = {"InternalIP": self.address, "Hostname": self.name}
        return {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": self.name, "labels": labels},
            "spec": {"taints": [{"key": _ROLE, "effect": "NoSchedule"}] if self._control_plane else []},
            "status": {
                "addresses": [{"type": kind, "address": value} for kind, value in addresses.items()],
                "nodeInfo": {"kubeletVersion": self._site.description.kubernetes, "osImage": "Ubuntu 24.04.2 LTS"},
            },
        }

    def static_pods(self) -> Iterator[dict[str, Any]]:
        """Yield the pods from the static pod manifests."""
        yield from (pod.manifest for pod in (self._control_plane.pods.values() if self._control_plane else ()))
        if self._has_local_proxy:
            yield local_proxy()

    async def label_node(self) -> None:
        if self._control_plane:
            labels = {"metadata": {"labels": self.node()["metadata"]["labels"]}}
            await self._control_plane.call(f"/api/v1/nodes/{self.name}", "PATCH", labels)

    def on_joined(self) -> None:
        self.record(JournalEvent.KUBELET_JOINED)

    def record(self, event: JournalEvent) -> None:
        self._site.simulation.journal.record(event, self._lab_name)


class KubeadmMachine(PoweredMachine):
    """Owns the files below ``root``. The Node is named ``node.name``, which may differ from the name in the lab."""

    def __init__(self, node: NodeSpec, name: str, site: KubeadmEnvironment) -> None:
        """Create the machine, powered off. The files of a control plane node must exist already."""
        super().__init__(name, site.simulation)
        self.node, self._site = node, site
        self.root = site.root(node)
        self.etcd: StackedEtcd | None = None
        self.control_plane: KubeadmControlPlane | None = None
        if node.is_control_plane:
            on_ready = partial(self.record, JournalEvent.APISERVER_UP)
            clock = site.simulation.clock
            self.control_plane = KubeadmControlPlane(self.root, node.address, site.programs, clock, on_ready)
            child = ChildProcess(site.etcd, self.root / "etcd.log")
            pki = self.root / "etc/kubernetes/pki"
            founder = node is site.description.control_planes[0]
            self.etcd = StackedEtcd(self, child, pki, node.address, founder=founder)
        self.kubelet = PodlessKubelet(KubeadmHost(node, name, site, self.control_plane), site.simulation.clock)
        self.record(JournalEvent.REGISTERED, address=node.address, kubeadm=True)

    async def power_on(self) -> None:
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
