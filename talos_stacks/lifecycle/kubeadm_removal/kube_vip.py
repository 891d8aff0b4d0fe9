"""Wait until kube-vip can hold the API's address on a Talos node, before the last kubeadm control plane is removed."""

import time
from collections.abc import Sequence

from talos_stacks.clients.kubernetes import Client, nodes, pods
from talos_stacks.clients.kubernetes.kube_vip import read_kube_vip
from talos_stacks.clients.kubernetes.pods import Pod
from talos_stacks.lifecycle.health.conditions import Unmet
from talos_stacks.lifecycle.node.spec import NodeRef

_STABLE_SECONDS = 10.0
"""kube-vip has no readiness probe by default, so a pod that keeps crashing is ready for a moment after each start."""
_HINT = (
    "the endpoint would disappear with this machine; see the logs of kube-vip's pods, make sure that its DaemonSet"
    " selects and tolerates the Talos control plane nodes, and remove vip_interface if their link has another name"
)


class KubeVipProbe:
    """Polls the pods of kube-vip's DaemonSet. A static pod needs no successor, because Talos takes over its address."""

    def __init__(self, talos_control_planes: Sequence[NodeRef]) -> None:
        self._addresses = {node.name: node.address for node in talos_control_planes}
        self._ready_since: dict[tuple[str, int], float] = {}

    async def poll(self, client: Client) -> Unmet | None:
        """Return an address for which no Talos control plane node runs kube-vip. Raises KubernetesError."""
        holders = _holders_by_address(await pods.all_pods(client))
        if not holders:
            return None
        matched = nodes.match(self._addresses, list(await nodes.nodes(client)))
        names = {node.name for node in matched.values() if node.ready and not node.is_foreign}
        for address, own in holders.items():
            on_talos = [pod for pod in own if pod["spec"].get("nodeName") in names]
            if max(map(self._seconds_ready, on_talos), default=-1) < _STABLE_SECONDS:
                seen = "; ".join(map(pods.describe, on_talos)) or "no ready Talos control plane node has a kube-vip pod"
                return Unmet(seen, _HINT, f"kube-vip to keep running for {address} on a Talos control plane node")
        return None

    def _seconds_ready(self, pod: Pod) -> float:
        """Return for how long the polls have found a pod ready without a restart, or -1 if it is not ready."""
        metadata = pod["metadata"]
        containers = (pod.get("status") or {}).get("containerStatuses") or ()
        run = (metadata["uid"], sum(container.get("restartCount", 0) for container in containers))
        if not pods.is_ready(pod) or metadata.get("deletionTimestamp"):
            self._ready_since.pop(run, None)
            return -1
        now = time.monotonic()
        return now - self._ready_since.setdefault(run, now)


def _holders_by_address(listed: Sequence[Pod]) -> dict[str, list[Pod]]:
    holders: dict[str, list[Pod]] = {}
    for pod in listed:
        if not any(owner["kind"] == "DaemonSet" for owner in pod["metadata"].get("ownerReferences") or ()):
            continue
        for settings in read_kube_vip(pod["spec"]):
            if settings.api_address:
                holders.setdefault(settings.api_address, []).append(pod)
    return holders
