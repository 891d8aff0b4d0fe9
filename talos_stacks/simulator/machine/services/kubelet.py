"""The simulated kubelet for the mini API server, and the Node that a Talos machine registers."""

import contextlib
import ipaddress
from typing import Any

from talos_stacks.clients.talos.address_map import format_host_port
from talos_stacks.deprecated.members import warn
from talos_stacks.ports import KUBERNETES_API_PORT
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import durations, releases
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.controllers.node_apply import CONTROL_PLANE, node_patch, node_spec
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.firewall import can_connect
from talos_stacks.simulator.machine.http import Response, send_request
from talos_stacks.simulator.machine.mini_apiserver.objects import merge_patch
from talos_stacks.simulator.machine.pki import client_context, issued_by
from talos_stacks.simulator.stackfile import parse_address

_RETRIES_PER_SECOND = 50
"""The limit on retries per real second of all kubelets together. Hundreds of kubelets would starve the cluster."""


class Kubelet:
    """Registers its Node once per boot."""

    def __init__(self, session: BootContext) -> None:
        self._session = session
        self.running = False
        self.joined = False
        self.certificate = b""
        """The client certificate. It is kept across restarts as long as the machine accepts its CA."""

    async def run(self) -> None:
        """Start, then retry until the Node is registered."""
        session = self._session
        await session.clock.sleep(durations.KUBELET)
        self.running = True
        if self.certificate and not issued_by(self.certificate, session.settings.accepted_kubernetes_cas):
            self.certificate = b""
        if session.settings.registers_node:
            server, response = await self._put_node()
            self.joined = True
            self.certificate = self.certificate or response.json()["certificate"].encode()
            session.record(JournalEvent.KUBELET_JOINED, via=server, version=session.settings.kubernetes_version)

    async def apply_labels(self, before: object) -> None:
        """Do nothing. Deprecated: a controller keeps the labels current."""
        warn("Kubelet.apply_labels", "controllers.node_apply")

    async def _put_node(self) -> tuple[str, Response]:
        """Write the Node until an API server accepts it. Return that server and its answer."""
        session = self._session
        while True:
            if _has_api_server(session):
                async with session.simulation.registrations:
                    if accepted := await self._try_servers():
                        return accepted
            await session.clock.sleep(
                durations.RETRY, at_least=max(0.2, len(session.simulation.machines) / _RETRIES_PER_SECOND)
            )

    async def _try_servers(self) -> tuple[str, Response] | None:
        session = self._session
        context = client_context(session.settings.accepted_kubernetes_cas)
        headers = {"Authorization": f"Bearer {session.settings.cluster.get('token', '')}"}
        path, body = f"/api/v1/nodes/{session.hostname}", node(session)
        for host, port in servers(session):
            with contextlib.suppress(OSError, TimeoutError):
                response = await send_request(host, port, context, path, method="PUT", body=body, headers=headers)
                if response.status == 200:
                    return format_host_port(host, port), response
        return None

    def kill(self) -> None:
        """Stop, and keep the client certificate. The caller has canceled ``run``."""
        self.running = self.joined = False

    def stop(self) -> None:
        """Stop, and discard the client certificate so that the next start requests a new one."""
        self.kill()
        self.certificate = b""


def node(session: BootContext) -> dict[str, Any]:
    """Return the Node that the kubelet of a machine registers, after Talos's first update of it."""
    labels = {
        "kubernetes.io/hostname": session.hostname,
        "kubernetes.io/os": "linux",
        "kubernetes.io/arch": session.hardware.architecture,
    }
    addresses = [*(("InternalIP", ip) for ip in node_ips(session)), ("Hostname", session.hostname)]
    registered = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": session.hostname, "labels": labels},
        "spec": {"taints": _taints(session)},
        "status": {
            "addresses": [{"type": kind, "address": value} for kind, value in addresses],
            "nodeInfo": {
                "kubeletVersion": session.settings.kubernetes_version,
                "osImage": f"Talos ({session.entry.version})",
            },
        },
    }
    return dict(merge_patch(registered, node_patch(registered, session.settings) or {}))


def node_ips(session: BootContext) -> list[str]:
    """Return the node IPs that Talos chooses: the first address of each family, in the order of ``validSubnets``.

    The default order is that of the service CIDRs. An exclusion (``!``) applies only to the subnets before it.
    """
    valid_subnets = section(section(session.settings.machine.get("kubelet")).get("nodeIP")).get("validSubnets")
    addresses = sorted(map(ipaddress.ip_address, session.addresses), key=lambda ip: (ip.version, int(ip)))
    candidates: list[ipaddress.IPv4Address | ipaddress.IPv6Address] = []
    for subnet in valid_subnets or [
        "::/0" if ":" in cidr else "0.0.0.0/0" for cidr in session.settings.service_subnets
    ]:
        network = ipaddress.ip_network(subnet.removeprefix("!"))
        if subnet.startswith("!"):
            candidates = [ip for ip in candidates if ip not in network]
        else:
            candidates += [ip for ip in addresses if ip in network and ip not in candidates]
    by_family: dict[int, str] = {}
    for ip in candidates:
        by_family.setdefault(ip.version, str(ip))
    return list(by_family.values())


def servers(session: BootContext) -> list[tuple[str, int]]:
    """Return the API servers that the kubelet tries, the local one first."""
    candidates = [session.settings.endpoint]
    if session.settings.is_control_plane:
        candidates.insert(0, (session.address, KUBERNETES_API_PORT))
    if session.settings.kube_prism and session.settings.discovery:
        candidates += [(peer.address, KUBERNETES_API_PORT) for peer in session.control_planes()]
    blocked = {peer.address for peer in session.control_planes() if not can_connect(session, peer, KUBERNETES_API_PORT)}
    candidates = [server for server in candidates if server[0] not in blocked]
    return [server for server in dict.fromkeys(candidates) if parse_address(server[0])] or candidates


def _has_api_server(session: BootContext) -> bool:
    """Return whether any API server runs in the lab. Before the bootstrap, this saves thousands of connections."""
    peers = (machine.session for machine in session.simulation.machines.values())
    return any(peer and peer.kubeapi and peer.kubeapi.running for peer in peers)


def _taints(session: BootContext) -> list[dict[str, str]]:
    """Source: Talos's controllers/k8s/kubelet_spec.go."""
    settings = session.settings
    configured = section(section(settings.machine.get("kubelet")).get("extraConfig")).get("registerWithTaints") or []
    taints = node_spec(settings)["taints"]
    keys = (
        taints.keys()
        if releases.minor(session.entry.version) >= releases.REGISTERS_TAINTS
        else taints.keys() & {CONTROL_PLANE}
    )
    return [*configured, *(taints[key] for key in sorted(keys - {taint["key"] for taint in configured}))]
