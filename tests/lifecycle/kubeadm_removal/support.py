"""A kubeadm machine on a fake OpenStack, and the pods of kube-vip."""

from typing import Any

ADDRESS = "10.0.0.11"


class OldMachine:
    """A fake kubeadm machine behind an OpenStack server."""

    name = "master-1"

    def __init__(self) -> None:
        self.stage = "running"

    def describe(self) -> dict[str, Any]:
        return {"address": ADDRESS, "stage": self.stage}

    def record(self, event: str, **fields: object) -> None:
        """Discard journal events."""

    async def stop(self, name: str) -> None:
        assert name == self.name
        self.stage = "off"


def kube_vip_pod(
    node: str, *, crashes: bool = False, restarts: int = 0, owner: str = "DaemonSet", feature: str = "cp_enable"
) -> dict[str, Any]:
    variables = [{"name": feature, "value": "true"}, {"name": "address", "value": "10.0.0.5"}]
    state = {"waiting": {"reason": "CrashLoopBackOff"}} if crashes else {"running": {}}
    name = f"kube-vip-{node}"
    return {
        "metadata": {"namespace": "kube-system", "name": name, "uid": name, "ownerReferences": [{"kind": owner}]},
        "spec": {"nodeName": node, "containers": [{"name": "kube-vip", "env": variables}]},
        "status": {
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": str(not crashes)}],
            "containerStatuses": [{"name": "kube-vip", "restartCount": restarts, "state": state}],
        },
    }
