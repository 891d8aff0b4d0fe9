"""The static pods of one control plane, run with the arguments in their manifests."""

import ssl
from collections.abc import Callable, Iterable
from pathlib import Path

from talos_stacks.machinery.pki import CLIENT
from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.kubeadm import manifests
from talos_stacks.simulator.machine.child import Child
from talos_stacks.simulator.machine.kubernetes.components import Components
from talos_stacks.simulator.machine.pki import Authority, client_context


class KubeadmControlPlane(Components):
    """Owns the processes beside etcd; the files are the machine's."""

    def __init__(self, root: Path, address: str, programs: Path, clock: Clock, ready: Callable[[], None]) -> None:
        """Nothing runs yet; ``ready`` is called each time the API server has become ready."""
        self._pods = manifests.read(root)
        names = [name for name in self._pods if name != manifests.ETCD]
        super().__init__(address, clock, {name: Child(programs / name, root / f"{name}.log") for name in names})
        self._root, self._ready_now = root, ready
        pki = root / "etc/kubernetes/pki"
        authority = Authority((pki / "ca.crt").read_bytes(), (pki / "ca.key").read_bytes())
        client = authority.issue("kubernetes-super-admin", [CLIENT], organization="system:masters")
        self._administrator = client_context(authority.crt, client)

    @property
    def pods(self) -> dict[str, manifests.StaticPod]:
        """The static pods by name, etcd's too."""
        return self._pods

    def arguments(self, name: str) -> Iterable[tuple[str, str]]:
        """Return those of the manifest."""
        return self._pods[name].arguments(self._root, self.address)

    def administrator(self) -> ssl.SSLContext:
        """Return TLS of somebody like kubeadm's super-admin, whose rights need no binding."""
        return self._administrator

    async def tend(self) -> None:
        """Tell the machine that the API server is ready, once after each start."""
        if not self.running:
            self._ready_now()
