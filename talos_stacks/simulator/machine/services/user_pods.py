"""The user's own static pods (``machine.pods``). They have no processes, and always start.

Source: Talos v1.13.9 controllers/k8s/static_pod_config.go.
"""

import itertools
import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from talos_stacks.simulator.machine import durations
from talos_stacks.simulator.machine.documents import Document, section

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session

_PIDS = itertools.count(2000)


@dataclass
class UserPod:
    """A pod that the kubelet has started; all its containers share one process ID here."""

    manifest: Document
    running: bool = True
    pid: int = field(default_factory=lambda: next(_PIDS))
    started: float = field(default_factory=time.time)


class UserPods:
    """The pods of the configuration, and those that the kubelet has ``started`` since it last polled."""

    def __init__(self, session: "Session") -> None:
        """There are none before the first ``reconcile``."""
        self._session = session
        self.rendered: dict[str, Document] = {}
        self.started: dict[str, UserPod] = {}

    def reconcile(self) -> None:
        """Act on the session's current configuration."""
        settings = self._session.settings
        rendered = {name_of(pod).replace("/", "-"): pod for pod in settings.machine.get("pods") or ()}
        for document in settings.kind("KubeStaticPodConfig"):
            rendered[document["name"]] = document["pod"]
        if rendered != self.rendered:
            self.rendered = rendered
            self._session.spawn(self._poll_later())

    async def _poll_later(self) -> None:
        await self._session.machine.world.clock.sleep(durations.STATIC_POD_POLL)
        kept = {key: pod for key, pod in self.started.items() if pod.manifest == self.rendered.get(key)}
        self.started = {key: kept.get(key) or UserPod(manifest) for key, manifest in self.rendered.items()}


def name_of(pod: Document) -> str:
    """Return ``<namespace>/<name>``."""
    metadata = section(pod.get("metadata"))
    return f"{metadata.get('namespace', 'default')}/{metadata.get('name', '')}"
