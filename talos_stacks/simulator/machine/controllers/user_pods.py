"""The user's own static pods (KubeStaticPodConfig or ``machine.pods``). They have no processes, and always start.

Source: Talos v1.13.9 controllers/k8s/static_pod_config.go.
"""

import itertools
import time
from dataclasses import dataclass, field

from talos_stacks.simulator.machine import durations
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.documents import Document, section

_PIDS = itertools.count(2000)


@dataclass
class UserPod:
    """A pod that the kubelet has started. All its containers share one simulated process ID."""

    manifest: Document
    running: bool = True
    pid: int = field(default_factory=lambda: next(_PIDS))
    started: float = field(default_factory=time.time)


class UserPods:
    """The pods ``rendered`` from the configuration, and those that the kubelet ``started`` at its last poll."""

    def __init__(self, session: BootContext) -> None:
        self._session = session
        self.rendered: dict[str, Document] = {}
        self.started: dict[str, UserPod] = {}

    def reconcile(self) -> None:
        """Render the pods from the current configuration, and schedule a poll if they changed."""
        settings = self._session.settings
        fields = section(settings.written_v1alpha1.get("machine")).get("pods") or ()
        rendered = {name_of(pod).replace("/", "-"): pod for pod in fields}
        for document in settings.kind("KubeStaticPodConfig"):
            rendered[document["name"]] = document["pod"]
        if rendered != self.rendered:
            self.rendered = rendered
            self._session.spawn(self._poll_later())

    def unready(self) -> list[str]:
        """Return ``<namespace>/<name>`` of each started pod that is not ready."""
        fails_probes = self._session.fault("static-pod-unready")
        return [name_of(pod.manifest) for pod in self.started.values() if fails_probes or not pod.running]

    async def _poll_later(self) -> None:
        await self._session.clock.sleep(durations.STATIC_POD_POLL)
        unchanged = {key: pod for key, pod in self.started.items() if pod.manifest == self.rendered.get(key)}
        self.started = {key: unchanged.get(key) or UserPod(manifest) for key, manifest in self.rendered.items()}


def name_of(pod: Document) -> str:
    """Return ``<namespace>/<name>``."""
    metadata = section(pod.get("metadata"))
    return f"{metadata.get('namespace', 'default')}/{metadata.get('name', '')}"
