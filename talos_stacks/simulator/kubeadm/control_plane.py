"""The static pods and the stacked etcd member of one kubeadm control plane node."""

import asyncio
import contextlib
import ssl
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from typing import Any, override
from urllib.parse import urlsplit

import yaml

from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import settings
from talos_stacks.simulator.machine.child import ChildProcess
from talos_stacks.simulator.machine.environment import PoweredMachine
from talos_stacks.simulator.machine.etcd_client import EtcdClient, EtcdError
from talos_stacks.simulator.machine.http import Client
from talos_stacks.simulator.machine.kubernetes.components import ControlPlaneProcesses
from talos_stacks.simulator.machine.pki import CertificateAuthority, CertKeyPair, client_context
from talos_stacks.simulator.machine.services.etcd_member import MembershipRecorder, initial_cluster

ETCD = "etcd"
_LOCAL = "127.0.0.1"

_POLL = 0.2  # real seconds, because etcd runs in real time
_CLIENT = "apiserver-etcd-client"


@dataclass(frozen=True)
class StaticPod:
    """One static pod. ``manifest`` is the Pod as kubeadm wrote it."""

    manifest: dict[str, Any] = field(repr=False)

    @property
    def name(self) -> str:
        return str(self.manifest["metadata"]["name"])

    @property
    def image(self) -> str:
        """The image, whose tag is the version."""
        return str(self._container["image"])

    def arguments(self, root: Path, address: str) -> Iterator[tuple[str, str]]:
        """Yield the command's arguments for a machine that has its files below ``root`` and a single address.

        That address replaces localhost, because all machines in a lab share one network and therefore one localhost.
        """
        for argument in self._container["command"][1:]:
            name, _, value = argument.removeprefix("--").partition("=")
            if name == "bind-address":
                value = address
            parts = value.replace(_LOCAL, address).split(",")
            yield name, ",".join(dict.fromkeys(self._host_path(root, part) for part in parts))
        if self.name == "kube-apiserver":
            yield "bind-address", address

    def _host_path(self, root: Path, value: str) -> str:
        """Translate a path in the container to the host path that is mounted there, below ``root``."""
        volumes = {volume["name"]: volume["hostPath"]["path"] for volume in self.manifest["spec"]["volumes"]}
        for mount in self._container["volumeMounts"]:
            if value.startswith("/") and PurePosixPath(value).is_relative_to(mount["mountPath"]):
                relative = PurePosixPath(value).relative_to(mount["mountPath"])
                return str(root / volumes[mount["name"]].lstrip("/") / relative)
        return value

    @property
    def _container(self) -> dict[str, Any]:
        container: dict[str, Any] = self.manifest["spec"]["containers"][0]
        return container


def read(root: Path) -> dict[str, StaticPod]:
    """Return the static pods of the machine whose files are below ``root``, by name."""
    pods = (
        StaticPod(yaml.safe_load(path.read_text(encoding="utf-8")))
        for path in (root / "etc/kubernetes/manifests").glob("*.yaml")
    )
    return {pod.name: pod for pod in pods}


class KubeadmControlPlane(ControlPlaneProcesses):
    """The control plane processes other than etcd. Their files belong to the machine."""

    def __init__(self, root: Path, address: str, programs: Path, clock: Clock, on_ready: Callable[[], None]) -> None:
        """Read the manifests. ``on_ready`` is called each time the API server becomes ready."""
        self.pods = read(root)
        """The static pods by name, including etcd."""
        names = [name for name in self.pods if name != ETCD]
        super().__init__(address, clock, {name: ChildProcess(programs / name, root / f"{name}.log") for name in names})
        self._root, self._on_ready = root, on_ready
        pki = root / "etc/kubernetes/pki"
        authority = CertificateAuthority((pki / "ca.crt").read_bytes(), (pki / "ca.key").read_bytes())
        client = authority.issue("kubernetes-super-admin", [CLIENT_AUTH], organization="system:masters")
        self._admin_tls = client_context(authority.crt, client)

    @override
    def arguments(self, name: str) -> Iterable[tuple[str, str]]:
        return self.pods[name].arguments(self._root, self.address)

    @override
    def admin_tls(self) -> ssl.SSLContext:
        """Return a TLS context like that of kubeadm's super-admin, which needs no role binding."""
        return self._admin_tls

    @override
    async def reconcile(self) -> None:
        """Notify the machine that the API server is ready, once after each start."""
        if not self.running:
            self._on_ready()


class StackedEtcd:
    """Runs the etcd process and records its state in the journal. ``healthy`` means that the member has quorum."""

    def __init__(self, host: PoweredMachine, child: ChildProcess, pki: Path, address: str, *, founder: bool) -> None:
        """Prepare the member. ``pki`` is kubeadm's PKI folder.

        All initial members start together. Only the ``founder`` records the bootstrap, which a cluster has only one of.
        """
        self._host, self._child, self._founder = host, child, founder
        pair = CertKeyPair((pki / f"{_CLIENT}.crt").read_bytes(), (pki / f"{_CLIENT}.key").read_bytes())
        authority = CertificateAuthority((pki / "etcd/ca.crt").read_bytes())
        self._http = Client(client_context(authority.crt, pair))
        self._membership = MembershipRecorder(host, authority)
        self._local = self._others = EtcdClient([address], self._http)
        self._joining = False
        self._member_hosts: dict[int, str] = {}  # hosts by member ID
        self.healthy = False

    @property
    def alive(self) -> bool:
        return self._child.alive

    def join(self, hosts: Sequence[str]) -> None:
        """Join as a new member through ``hosts`` on the next start. The caller has deleted the data directory."""
        self._founder, self._joining, self._others = False, True, EtcdClient(hosts, self._http)

    async def run(self, arguments: Mapping[str, str], clock: Clock, stalls: Callable[[], float]) -> None:
        """Restart etcd whenever it exits, as a kubelet does, even if the member was removed. Runs until canceled.

        ``stalls`` returns the fraction of every second for which the process is paused.
        """
        while self._joining:
            with contextlib.suppress(EtcdError):
                arguments = {**arguments, **await self._add_learner(arguments["name"], arguments["listen-peer-urls"])}
                self._joining = False
            await asyncio.sleep(_POLL)
        while True:
            await self._child.start(arguments.items())
            # Nothing awaits these tasks while etcd runs, so that the lab reports their exceptions as defects.
            tasks = [asyncio.create_task(self._watch()), asyncio.create_task(self._child.stall(stalls))]
            try:
                await self._child.wait()
            finally:
                for task in tasks:
                    task.cancel()
                await asyncio.gather(*tasks, return_exceptions=True)
            await self._detect_removed_members(EtcdClient([*self._member_hosts.values()], self._http))
            self._mark_down("stopped")
            await clock.sleep(settings.RETRY, at_least=1.0)

    async def kill(self) -> None:
        await self._child.kill()
        self._http.close()
        self._mark_down("power")

    async def _add_learner(self, name: str, url: str) -> dict[str, str]:
        """Add this member as a learner, like `kubeadm join`, and return the arguments for its manifest."""
        learner = next((member.id for member in await self._others.members() if url in member.peer_urls), 0)
        return await initial_cluster(self._others, name, learner or await self._others.add_learner(url))

    async def _watch(self) -> None:
        while True:
            with contextlib.suppress(EtcdError):
                status = await self._local.status()
                member, first = int(status["header"]["member_id"]), not self._host.member
                if status.get("isLearner"):
                    await self._others.promote(member)  # fails until the learner has caught up
                self._membership.set_member_id(member)
                self._membership.record_up()
                if first:
                    event = JournalEvent.ETCD_BOOTSTRAP if self._founder else JournalEvent.ETCD_VOTING
                    self._host.record(event, cluster=self._membership.cluster)
                self.healthy = await self._membership.check_health(self._local)
                await self._detect_removed_members(self._local)
            await asyncio.sleep(1.0 if self.healthy else _POLL)

    async def _detect_removed_members(self, client: EtcdClient) -> None:
        """Record members that were removed with kubeadm or etcdctl, which the lab is not notified of."""
        with contextlib.suppress(EtcdError):
            members = await client.members()
            for member in self._member_hosts.keys() - {member.id for member in members}:
                self._membership.record_left(member)
            hosts = {member.id: urlsplit(url).hostname for member in members for url in member.client_urls}
            self._member_hosts = {member: host for member, host in hosts.items() if host}

    def _mark_down(self, reason: str) -> None:
        self._membership.record_down(reason)
        self.healthy = False
