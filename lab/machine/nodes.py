"""The Nodes of a small API server, kept in the real etcd."""

import json
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from lab.machine.gateway import EtcdError, Gateway
from lab.machine.kubernetes_resources import image_of, version_of

if TYPE_CHECKING:
    from lab.machine.session import Session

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
        return self._with_condition(json.loads(stored), self._joined()) if stored else None

    async def put(self, name: str, node: Mapping[str, Any]) -> None:
        """Register a Node; what others set on it stays: whether pods may come, and their annotations."""
        stored = await self._etcd().get(_PREFIX + name)
        before = json.loads(stored) if stored else {"metadata": {}, "spec": {}}
        unschedulable = {key: True for key in ("unschedulable",) if before["spec"].get(key)}
        annotations = {**before["metadata"].get("annotations", {}), **node["metadata"].get("annotations", {})}
        kept = {"spec": {**node["spec"], **unschedulable}, "metadata": {**node["metadata"], "annotations": annotations}}
        await self._etcd().put(_PREFIX + name, json.dumps({**node, **kept}).encode())

    async def patch(self, name: str, patch: Mapping[str, Any]) -> None:
        """Merge a patch into a Node; nothing happens to one that is not there."""
        if stored := await self._etcd().get(_PREFIX + name):
            await self._etcd().put(_PREFIX + name, json.dumps(_merge(json.loads(stored), patch)).encode())

    async def delete(self, name: str) -> None:
        """Forget a Node; its machine registers another one when it boots."""
        await self._etcd().delete(_PREFIX + name)

    def _etcd(self) -> Gateway:
        if self._session.etcd is None:
            raise EtcdError("etcd does not run")
        return self._session.etcd.local()

    def _joined(self) -> set[str]:
        peers = self._session.machine.world.peers(self._session.settings)
        return {peer.session.hostname for peer in peers if peer.session and peer.session.kubelet.joined}

    def _with_condition(self, node: dict[str, Any], joined: set[str]) -> dict[str, Any]:
        ready = node["metadata"]["name"] in joined
        status, reason = ("True", "KubeletReady") if ready else ("Unknown", "NodeStatusUnknown")
        if ready and self._session.settings.cni == "none":
            status, reason = "False", "KubeletNotReady"  # cni plugin not initialized
        node["status"]["conditions"] = [{"type": "Ready", "status": status, "reason": reason}]
        return node


def static_pods(session: "Session", app: str) -> list[dict[str, Any]]:
    """The pods of one control plane component, one on every control plane that runs."""
    pods = []
    for peer in session.machine.world.control_planes(session.settings):
        other = peer.session
        if other and other.kubeapi:
            ready = "True" if other.kubeapi.running else "False"
            name = f"{app}-{other.hostname}"
            metadata = {
                "name": name,
                "namespace": "kube-system",
                "labels": {"k8s-app": app},
                "annotations": {"talos.dev/config-version": version_of(other, app)},
            }
            status = {
                "phase": "Running",
                "hostIP": other.address,
                "conditions": [{"type": "Ready", "status": ready}],
            }
            spec = {"nodeName": other.hostname, "containers": [{"name": app, "image": image_of(other, app)}]}
            pods.append({"metadata": metadata, "spec": spec, "status": status})
    return pods


def _merge(old: Any, patch: Any) -> Any:
    if not isinstance(old, dict) or not isinstance(patch, dict):
        return patch
    merged = {**old, **{key: _merge(old.get(key), value) for key, value in patch.items()}}
    return {key: value for key, value in merged.items() if value is not None}
