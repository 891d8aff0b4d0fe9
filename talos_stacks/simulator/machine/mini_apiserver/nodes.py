"""The Nodes of the mini API server, and what the machines have reported to Kubernetes."""

import json
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from talos_stacks.clients.talos.machine_config import STATIC_PODS
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.mini_apiserver.objects import Kind, Object, as_stored, local_etcd, merge_patch
from talos_stacks.simulator.machine.pki import issued_by
from talos_stacks.simulator.machine.services.kubelet import Kubelet
from talos_stacks.simulator.machine.views import Reports

_PREFIX = "/registry/minions/"
_NODE = Kind("v1", "Node", namespaced=False)


def freeze(session: BootContext) -> None:
    """Keep the current reports of the machine's cluster, until `thaw`."""
    mirror_pods = {component.name: static_pods(session, component.name) for component in STATIC_PODS}
    reports = Reports(_reporting_nodes(session), api_servers(session), mirror_pods)
    session.simulation.frozen[session.settings.cluster_key] = reports


def thaw(session: BootContext) -> None:
    """Follow the machines again."""
    session.simulation.frozen.pop(session.settings.cluster_key, None)


def _reporting_nodes(session: BootContext, only: str = "") -> frozenset[str]:
    """Return the names of the Nodes whose kubelet is reporting. With ``only``, other Nodes may be left out."""
    if session.frozen:
        return session.frozen.reporting
    accepted = {peer.settings.accepted_kubernetes_cas for peer in session.control_planes()}
    return frozenset(
        peer.hostname
        for peer in session.peers()
        if peer.kubelet.joined
        and only in ("", peer.hostname)
        and not (isinstance(peer.kubelet, Kubelet) and peer.kubelet.is_overdue)
        and any(issued_by(peer.kubelet.certificate, cas) for cas in accepted)
    )


def api_servers(session: BootContext) -> list[str]:
    """Return the endpoints of the Service ``kubernetes``."""
    if session.frozen:
        return list(session.frozen.api_servers)
    return [peer.address for peer in session.control_planes() if peer.kubeapi and peer.kubeapi.running]


def static_pods(session: BootContext, app: str) -> list[dict[str, Any]]:
    """Return the mirror pods of a control plane component, one for each node that has started it."""
    if session.frozen:
        return list(session.frozen.mirror_pods[app])
    pods = []
    for peer in session.control_planes():
        if peer.kubeapi and peer.kubelet.joined and (container := peer.kubeapi.containers.get(app)):
            pod = container.pod.manifest
            pod["metadata"] |= {"name": f"{app}-{peer.hostname}", "namespace": "kube-system"}
            pod["spec"]["nodeName"] = peer.hostname
            pods.append(pod | {"status": container.pod_status | {"hostIP": peer.address}})
    return pods


class Nodes:
    """Reads and writes Nodes through the local etcd member. Any access can raise EtcdError."""

    def __init__(self, session: BootContext) -> None:
        self._session = session

    async def list_all(self) -> list[dict[str, Any]]:
        stored = await local_etcd(self._session).range(_PREFIX)
        joined, has_network = _reporting_nodes(self._session), self._has_network()
        return [self._with_condition(json.loads(value), joined, has_network) for value in stored.values()]

    async def revision(self) -> str:
        """Return the revision of etcd, which is the resource version of a list."""
        return str((await local_etcd(self._session).header())["revision"])

    async def liveness(self) -> dict[str, bool]:
        """Return whether the kubelet of each Node is reporting."""
        nodes = await self.list_all()
        return {node["metadata"]["name"]: node["status"]["conditions"][0]["status"] != "Unknown" for node in nodes}

    async def one(self, name: str) -> dict[str, Any] | None:
        stored = await local_etcd(self._session).get(_PREFIX + name)
        if not stored:
            return None
        return self._with_condition(json.loads(stored), _reporting_nodes(self._session, name), self._has_network())

    async def put(self, name: str, node: Mapping[str, Any]) -> None:
        """Register a Node. An existing Node gets only the new status."""

        def register(stored: bytes | None) -> bytes:
            before = json.loads(stored) if stored else {}
            return _encode(name, before, {**before, "status": node["status"]} if before else node)

        await local_etcd(self._session).update(_PREFIX + name, register)

    async def patch(self, name: str, patch: Mapping[str, Any]) -> None:
        """Apply a merge patch to a Node, if it exists. A cordon or an uncordon is recorded in the journal."""

        def merge(stored: bytes | None) -> bytes | None:
            if not stored:
                return None
            before = json.loads(stored)
            return _encode(name, before, merge_patch(before, patch))

        await local_etcd(self._session).update(_PREFIX + name, merge)
        if isinstance(spec := patch.get("spec"), dict) and "unschedulable" in spec:
            event = JournalEvent.NODE_CORDONED if spec["unschedulable"] else JournalEvent.NODE_UNCORDONED
            self._session.simulation.storage.set_cordon(name, bool(spec["unschedulable"]))
            for peer in self._session.peers():
                if peer.hostname == name:
                    self._session.simulation.journal.record(event, peer.hardware.name)

    async def delete(self, name: str) -> None:
        """Delete a Node and its Lease. Its machine registers a new one on the next boot."""
        await local_etcd(self._session).delete(_PREFIX + name)
        self._renewals.pop(name, None)
        self._session.simulation.storage.delete_node(name)

    def lease(self, name: str) -> dict[str, Any] | None:
        if name not in self._renewals:
            return None
        renewed = f"{datetime.fromtimestamp(self._renewals[name], UTC):%Y-%m-%dT%H:%M:%S.%fZ}"
        return {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": name, "namespace": "kube-node-lease"},
            "spec": {"holderIdentity": name, "leaseDurationSeconds": 40, "renewTime": renewed},
        }

    def leases(self) -> list[dict[str, Any]]:
        return [lease for name in sorted(self._renewals) if (lease := self.lease(name))]

    @property
    def _renewals(self) -> dict[str, float]:
        return self._session.simulation.leases[self._session.settings.cluster_key]

    def _has_network(self) -> bool:
        return self._session.settings.cni != "none" or self._session.simulation.is_cni_installed()

    def _with_condition(self, node: dict[str, Any], joined: frozenset[str], has_network: bool) -> dict[str, Any]:
        ready = node["metadata"]["name"] in joined
        status, reason = ("True", "KubeletReady") if ready else ("Unknown", "NodeStatusUnknown")
        if ready and not has_network:
            status, reason = "False", "KubeletNotReady"  # cni plugin not initialized
        node["status"]["conditions"] = [{"type": "Ready", "status": status, "reason": reason}]
        return node


def _encode(name: str, before: Object, after: Mapping[str, Any]) -> bytes:
    return json.dumps(as_stored(_NODE, "", name, before, after)).encode()
