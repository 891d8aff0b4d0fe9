"""One Talos control plane's components."""

import asyncio
import contextlib
import json
import ssl
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from talos_stacks.clients.talos import https, tls
from talos_stacks.clients.talos.desired_pods import SECRETS_VERSION
from talos_stacks.clients.talos.kubernetes_images import tag
from talos_stacks.simulator.machine.child import Child
from talos_stacks.simulator.machine.kubernetes import arguments
from talos_stacks.simulator.machine.kubernetes.apply_manifests import Making
from talos_stacks.simulator.machine.kubernetes.blocking_pdb import hold_pods
from talos_stacks.simulator.machine.kubernetes.components import API_SERVER, Components
from talos_stacks.simulator.machine.kubernetes.endpoints import administrator
from talos_stacks.simulator.machine.kubernetes.files import Files
from talos_stacks.simulator.machine.services.pods import Container, Pod
from talos_stacks.simulator.settings import chosen
from talos_stacks.simulator.tools.kubernetes import built

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session
from talos_stacks.simulator.machine.services.etcd_client import Gateway

_COMPONENTS: Mapping[str, Callable[["Session", Files], dict[str, str]]] = {
    API_SERVER: arguments.api_server,
    "kube-controller-manager": arguments.controller_manager,
    "kube-scheduler": arguments.scheduler,
}
_PORTS = {"kube-controller-manager": 10257, "kube-scheduler": 10259}
_PROBE = tls.insecure_context()
_PROBE.set_alpn_protocols(["http/1.1"])
_PROBE_TIMEOUT = 2.0  # real seconds
_SECRETS = "/registry/secrets/"
"""Encrypted with a key of the machine secrets, which stay out of a lab; an API server that cannot read them is never
ready."""
_WEBHOOKS = ("/registry/validatingwebhookconfigurations/", "/registry/mutatingwebhookconfigurations/")
"""They lead to pods that only seem to run, and would refuse what the lab's machines write."""


class ControlPlane(Components):
    """Owns also the files of the components, which are gone when they stop."""

    def __init__(self, session: "Session", programs: Path) -> None:
        """Nothing runs yet; ``programs`` is the folder with the three of them."""
        directory = session.machine.directory
        children = {name: Child(programs / name, directory / f"{name}.log") for name in _COMPONENTS}
        super().__init__(session.address, session.machine.world.clock, children)
        self._session = session
        self._files = Files(directory / "kubernetes-pki")
        self._secrets_version = ""
        self._containers: dict[str, Container] = {}
        self._making = Making(session, self)

    @property
    def containers(self) -> dict[str, Container]:
        """The newest container of each static pod."""
        for name, container in self._containers.items():
            container.running = self._children[name].alive
            container.ready = self.running if name == API_SERVER else container.ready
        return self._containers

    async def run(self) -> None:
        """Wait for etcd and the kubelet, as static pods do, then keep the components up until cancelled."""
        session = self._session
        await session.static_pods.start()
        assert session.etcd  # noqa: S101 - it is healthy by now
        if session.machine.restored and not chosen("LAB_IMPORT"):
            session.machine.record("left-out", objects=await leave_out(session.etcd.local()))
        session.machine.restored = False
        await self.keep_up()

    def close(self) -> None:
        """Cut everything at once."""
        super().close()
        self._files.remove()
        self._secrets_version = ""

    def arguments(self, name: str) -> Iterable[tuple[str, str]]:
        """Return those of a component, as the configuration has them now."""
        version = self._session.static_pods.polled[name].versions[SECRETS_VERSION]
        if version != self._secrets_version:
            self._write_files()
            self._secrets_version = version
        return _COMPONENTS[name](self._session, self._files).items()

    def made_from(self, name: str) -> Pod | None:
        """Return the static pod that the kubelet has for a component."""
        return self._session.static_pods.polled.get(name)

    def started(self, name: str, made_from: object) -> None:
        """Note the component's new container."""
        assert isinstance(made_from, Pod)  # noqa: S101 - it is from made_from
        self._containers[name] = Container(made_from, log=self._children[name].output)

    def stopping(self, name: str) -> None:
        """Record the restart of an API server, and forget a component that is switched off."""
        if name == API_SERVER:
            self._session.machine.record("apiserver-restart")
        if self.made_from(name) is None:
            del self._containers[name]

    def program(self, name: str) -> Path | None:
        """Return what runs the pod's version; None where that is not built."""
        folder = built(tag(self._session.static_pods.polled[name].image))
        return folder / name if folder else None

    def administrator(self) -> ssl.SSLContext:
        """Return TLS of an administrator, whom Talos can always make: it has the authority's key."""
        return administrator(self._session.settings)

    async def tend(self) -> None:
        """Make the objects of the manifests, also of a configuration that came later, and those of faults."""
        await self._making.look()
        await hold_pods(self._session.machine.world, self)
        for name, container in list(self.containers.items()):
            if name != API_SERVER and container.running and not container.ready:
                container.ready = await self._passes_startup_probe(name)
        if not self.running:
            self._session.machine.record("apiserver-up")

    async def _passes_startup_probe(self, name: str) -> bool:
        with contextlib.suppress(OSError, TimeoutError, ValueError):
            async with asyncio.timeout(_PROBE_TIMEOUT):
                return (await https.ask(self.address, _PORTS[name], _PROBE, "/healthz")).status == 200
        return False

    def _write_files(self) -> None:
        session, settings = self._session, self._session.settings
        hosts = (session.hostname, session.address, settings.endpoint[0], *settings.api_sans, *settings.vips)
        self._files.write(session, [host for host in dict.fromkeys(hosts) if host])
        if settings.encryption:
            head = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}
            self._files.encrypt(json.dumps({**head, **settings.encryption}))


async def leave_out(etcd: Gateway) -> int:
    """Delete it, and return how many objects that were; raises EtcdError."""
    found = [key for prefix in (_SECRETS, *_WEBHOOKS) for key in await etcd.range(prefix)]
    for key in found:
        await etcd.delete(key)
    return len(found)
