"""The Nodes of a small API server, kept in the real etcd."""

import json
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from talos_stacks.simulator.machine.pki import issued_by
from talos_stacks.simulator.machine.services.etcd_client import EtcdError, Gateway

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session

_PREFIX = "/registry/minions/"


class Nodes:
    """Reads and writes Nodes through this control plane's etcd; every method raises EtcdError."""

    def __init__(self, session: "Session") -> None:
        """Remember where etcd is."""
        self._session = session

    async def all(self) -> list[dict[str, Any]]:
        """Every Node, with its condition as of now."""
        stored = await self._etcd().range(_PREFIX)
        joined = self._joined()
        return [self._with_condition(json.loads(value), joined) for value in stored.values()]

    async def one(self, name: str) -> dict[str, Any] | None:
        """One Node."""
        stored = await self._etcd().get(_PREFIX + name)
        return self._with_condition(json.loads(stored), self._joined(name)) if stored else None

    async def put(self, name: str, node: Mapping[str, Any]) -> None:
        """Register a Node. An existing Node keeps its cordon and its annotations."""

        def register(stored: bytes | None) -> bytes:
            before = json.loads(stored) if stored else {"metadata": {}, "spec": {}}
            cordon = {"unschedulable": True} if before["spec"].get("unschedulable") else {}
            annotations = {**before["metadata"].get("annotations", {}), **node["metadata"].get("annotations", {})}
            metadata = {**node["metadata"], "annotations": annotations}
            return json.dumps({**node, "spec": {**node["spec"], **cordon}, "metadata": metadata}).encode()

        await self._etcd().update(_PREFIX + name, register)

    async def patch(self, name: str, patch: Mapping[str, Any]) -> None:
        """Apply a merge patch to a Node, if it exists."""

        def merge(stored: bytes | None) -> bytes | None:
            return json.dumps(_merge(json.loads(stored), patch)).encode() if stored else None

        await self._etcd().update(_PREFIX + name, merge)

    async def delete(self, name: str) -> None:
        """Forget a Node; its machine registers another one when it boots."""
        await self._etcd().delete(_PREFIX + name)

    def lease(self, name: str) -> dict[str, Any] | None:
        """The Lease of a Node whose kubelet sends heartbeats now."""
        if name not in self._joined(name):
            return None
        renewed = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ}"
        return {"metadata": {"name": name}, "spec": {"holderIdentity": name, "renewTime": renewed}}

    def _etcd(self) -> Gateway:
        if self._session.etcd is None:
            raise EtcdError("etcd does not run")
        return self._session.etcd.local()

    def _joined(self, only: str = "") -> set[str]:
        """The names of the Nodes, or of ``only`` one, whose kubelet runs and has a certificate that is accepted."""
        world, settings = self._session.machine.world, self._session.settings
        accepted = {
            peer.session.settings.accepted_kubernetes_cas for peer in world.control_planes(settings) if peer.session
        }
        sessions = (peer.session for peer in world.peers(settings) if peer.session and peer.session.kubelet.joined)
        return {
            session.hostname
            for session in sessions
            if only in ("", session.hostname) and any(issued_by(session.kubelet.certificate, cas) for cas in accepted)
        }

    def _with_condition(self, node: dict[str, Any], joined: set[str]) -> dict[str, Any]:
        ready = node["metadata"]["name"] in joined
        status, reason = ("True", "KubeletReady") if ready else ("Unknown", "NodeStatusUnknown")
        if ready and self._session.settings.cni == "none":
            status, reason = "False", "KubeletNotReady"  # cni plugin not initialized
        node["status"]["conditions"] = [{"type": "Ready", "status": status, "reason": reason}]
        return node


def static_pods(session: "Session", app: str) -> list[dict[str, Any]]:
    """The mirror pods of one control plane component, one on every control plane that has started it."""
    pods = []
    for peer in session.machine.world.control_planes(session.settings):
        other = peer.session
        if other and other.kubeapi and other.kubelet.joined and (container := other.kubeapi.containers.get(app)):
            pod = container.pod.manifest
            pod["metadata"] |= {"name": f"{app}-{other.hostname}", "namespace": "kube-system"}
            pod["spec"]["nodeName"] = other.hostname
            pods.append(pod | {"status": container.pod_status | {"hostIP": other.address}})
    return pods


def _merge(old: Any, patch: Any) -> Any:
    if not isinstance(old, dict) or not isinstance(patch, dict):
        return patch
    merged = {**old, **{key: _merge(old.get(key), value) for key, value in patch.items()}}
    return {key: value for key, value in merged.items() if value is not None}
