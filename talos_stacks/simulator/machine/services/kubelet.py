"""The kubelet of a simulated machine: it joins the cluster when an API server takes it."""

import contextlib
import ipaddress
from typing import TYPE_CHECKING, Any

from talos_stacks.clients.talos.address_map import written
from talos_stacks.simulator.machine import durations
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.http import Answer, ask
from talos_stacks.simulator.machine.pki import client_context, issued_by

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session
    from talos_stacks.simulator.machine.settings import Settings

API_PORT = 6443
_TRIES = 50
"""How many kubelets of a world try again in a real second, at most: hundreds would leave it no time for the cluster."""


class Kubelet:
    """Registers its Node once per boot. Owns whether the kubelet runs and whether it joined."""

    def __init__(self, session: "Session") -> None:
        """Nothing runs yet."""
        self._session = session
        self.running = False
        self.joined = False
        self.certificate = b""
        """Its client certificate, which it keeps through restarts while its machine accepts the CA."""

    async def run(self) -> None:
        """Start, then try until the cluster takes the node."""
        session = self._session
        await session.machine.world.clock.sleep(durations.KUBELET)
        self.running = True
        if self.certificate and not issued_by(self.certificate, session.settings.accepted_kubernetes_cas):
            self.certificate = b""
        if session.settings.registers_node:
            server, answer = await self._put_node()
            self.joined = True
            self.certificate = self.certificate or answer.json()["certificate"].encode()
            session.machine.record("kubelet-joined", via=server)

    async def apply_labels(self, before: "Settings") -> None:
        """Update the Node if its labels changed, without a restart. Source: Talos's controllers/k8s/node_apply.go."""
        if self.joined and _labels(before.machine) != _labels(self._session.settings.machine):
            await self._put_node()

    async def _put_node(self) -> tuple[str, Answer]:
        """Write the Node until an API server accepts it. Return that server and its answer."""
        session, world = self._session, self._session.machine.world
        context = client_context(session.settings.accepted_kubernetes_cas)
        headers = {"Authorization": f"Bearer {session.settings.cluster.get('token', '')}"}
        while True:
            for host, port in servers(session):
                with contextlib.suppress(OSError, TimeoutError):
                    path = f"/api/v1/nodes/{session.hostname}"
                    answer = await ask(host, port, context, path, method="PUT", body=node(session), headers=headers)
                    if answer.status == 200:
                        return written(host, port), answer
            await world.clock.sleep(durations.RETRY, at_least=max(0.2, len(world.machines) / _TRIES))

    def cut(self) -> None:
        """It runs no more; whoever started ``run`` has cancelled it."""
        self.running = self.joined = False

    def stop(self) -> None:
        """It runs no more, and asks for another certificate when it starts again."""
        self.cut()
        self.certificate = b""


def node(session: "Session") -> dict[str, Any]:
    """Return the Node that the kubelet of a machine registers."""
    labels = {
        "kubernetes.io/hostname": session.hostname,
        "kubernetes.io/os": "linux",
        "kubernetes.io/arch": session.machine.hardware.architecture,
    }
    if session.settings.is_control_plane:
        labels["node-role.kubernetes.io/control-plane"] = ""
    addresses = [*(("InternalIP", each) for each in node_ips(session)), ("Hostname", session.hostname)]
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": session.hostname, "labels": {**labels, **_labels(session.settings.machine)}},
        "spec": {"taints": _taints(session)},
        "status": {
            "addresses": [{"type": kind, "address": value} for kind, value in addresses],
            "nodeInfo": {
                "kubeletVersion": session.settings.kubernetes_version,
                "osImage": f"Talos ({session.entry.version})",
            },
        },
    }


def node_ips(session: "Session") -> list[str]:
    """Return the addresses that Talos chooses for a kubelet: the first of each family, in the order of its subnets.

    Without subnets the services' families are the order. An exclusion is of what the subnets before it let in.
    """
    given = section(section(session.settings.machine.get("kubelet")).get("nodeIP")).get("validSubnets")
    own = sorted(map(ipaddress.ip_address, session.addresses), key=lambda each: (each.version, int(each)))
    found: list[ipaddress.IPv4Address | ipaddress.IPv6Address] = []
    for subnet in given or ["::/0" if ":" in each else "0.0.0.0/0" for each in session.settings.service_subnets]:
        network = ipaddress.ip_network(subnet.removeprefix("!"))
        if subnet.startswith("!"):
            found = [each for each in found if each not in network]
        else:
            found += [each for each in own if each in network and each not in found]
    chosen: dict[int, str] = {}
    for each in found:
        chosen.setdefault(each.version, str(each))
    return list(chosen.values())


def servers(session: "Session") -> list[tuple[str, int]]:
    """Return where the kubelet of a machine finds an API server, its own first."""
    found = [session.settings.endpoint]
    if session.settings.is_control_plane:
        found.insert(0, (session.address, API_PORT))
    if session.settings.kube_prism and session.settings.discovery:
        peers = session.machine.world.control_planes(session.settings)
        found += [(peer.session.address, API_PORT) for peer in peers if peer.session]
    return [server for server in dict.fromkeys(found) if _is_address(server[0])] or found


def _labels(machine: Any) -> dict[str, str]:
    return {str(key): str(value) for key, value in (machine.get("nodeLabels") or {}).items()}


def _taints(session: "Session") -> list[dict[str, str]]:
    settings = session.settings
    given = section(section(settings.machine.get("kubelet")).get("extraConfig")).get("registerWithTaints") or []
    if not settings.is_control_plane or settings.cluster.get("allowSchedulingOnControlPlanes", False):
        return [*given]
    return [*given, {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}]


def _is_address(host: str) -> bool:
    try:
        return bool(ipaddress.ip_address(host))
    except ValueError:
        return False
