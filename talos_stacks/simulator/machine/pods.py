"""A static pod of the control plane, and one run of its container."""

import secrets
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any


@dataclass(frozen=True)
class Pod:
    """A static pod as Talos renders it. ``flags`` are the ``extraArgs``, and ``versions`` are the annotations."""

    name: str
    image: str
    flags: tuple[tuple[str, str], ...]
    versions: Mapping[str, str]

    @property
    def manifest(self) -> dict[str, Any]:
        """The Pod object, with the fixed labels of k8stemplates/apiserver.go in Talos v1.14.0-rc.1."""
        labels = {
            "tier": "control-plane",
            "k8s-app": self.name,
            "component": self.name,
            "app.kubernetes.io/name": self.name,
            "app.kubernetes.io/component": "control-plane",
            "app.kubernetes.io/managed-by": "Talos",
        }
        command = [f"/usr/local/bin/{self.name}", *(f"--{name}={value}" for name, value in self.flags)]
        return {
            "metadata": {"name": self.name, "labels": labels, "annotations": dict(self.versions)},
            "spec": {"containers": [{"name": self.name, "image": self.image, "command": command}]},
        }


@dataclass
class Container:
    """One run of a pod's container. ``log`` returns its output."""

    pod: Pod
    running: bool = True
    ready: bool = False
    log: Callable[[], str] = str
    id: str = field(default_factory=lambda: secrets.token_hex(32))
    started: float = field(default_factory=time.time)

    @property
    def pod_status(self) -> dict[str, Any]:
        """The status of its pod, as the kubelet reports it."""
        since, ready = f"{datetime.fromtimestamp(self.started, UTC):%Y-%m-%dT%H:%M:%SZ}", self.running and self.ready
        container_status = {
            "name": self.pod.name,
            "image": self.pod.image,
            "imageID": "",
            "containerID": f"containerd://{self.id}",
            "ready": ready,
            "restartCount": 0,
            "state": {"running": {"startedAt": since}} if self.running else {"waiting": {"reason": "CrashLoopBackOff"}},
        }
        conditions = [{"type": "Ready", "status": str(ready)}]
        return {
            "phase": "Running",
            "startTime": since,
            "conditions": conditions,
            "containerStatuses": [container_status],
        }
