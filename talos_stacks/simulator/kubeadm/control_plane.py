"""The static pods of one kubeadm control plane node, run with the arguments from their manifests."""

import ssl
from collections.abc import Callable, Iterable
from pathlib import Path

from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.kubeadm import manifests
from talos_stacks.simulator.machine.child import ChildProcess
from talos_stacks.simulator.machine.kubernetes.components import ControlPlaneProcesses
from talos_stacks.simulator.machine.pki import CertificateAuthority, client_context


class KubeadmControlPlane(ControlPlaneProcesses):
    """The control plane processes other than etcd. Their files belong to the machine."""

    def __init__(self, root: Path, address: str, programs: Path, clock: Clock, on_ready: Callable[[], None]) -> None:
        """Read the manifests. ``on_ready`` is called each time the API server becomes ready."""
        self.pods = manifests.read(root)
        """The static pods by name, including etcd."""
        names = [name for name in self.pods if name != manifests.ETCD]
        super().__init__(address, clock, {name: ChildProcess(programs / name, root / f"{name}.log") for name in names})
        self._root, self._on_ready = root, on_ready
        pki = root / "etc/kubernetes/pki"
        authority = CertificateAuthority((pki / "ca.crt").read_bytes(), (pki / "ca.key").read_bytes())
        client = authority.issue("kubernetes-super-admin", [CLIENT_AUTH], organization="system:masters")
        self._admin_tls = client_context(authority.crt, client)

    def arguments(self, name: str) -> Iterable[tuple[str, str]]:
        """Return the arguments from the component's manifest."""
        return self.pods[name].arguments(self._root, self.address)

    def admin_tls(self) -> ssl.SSLContext:
        """Return a TLS context like that of kubeadm's super-admin, which needs no role binding."""
        return self._admin_tls

    async def reconcile(self) -> None:
        """Notify the machine that the API server is ready, once after each start."""
        if not self.running:
            self._on_ready()
