"""The kubelet as a service of Talos, and the static pods that Talos renders for it.

Sources: kubelet_service.go, static_pod_config.go, control_plane_static_pod.go and render_config_static_pods.go in
controllers/k8s of Talos v1.13.9. A change of a static pod always takes a whole period of the kubelet's default
``httpCheckFrequency`` (recording timeline-apiserver-bad-flag.json).
"""

import asyncio
import itertools
import time
from dataclasses import dataclass, field

from talos_stacks.lifecycle.health.static_pods import CONFIG_FILE_VERSION, CONFIG_VERSION, SECRETS_VERSION
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import pulls, releases
from talos_stacks.simulator.machine.context import BootContext, is_synchronized
from talos_stacks.simulator.machine.documents import Document, section
from talos_stacks.simulator.machine.flags import extra_flags, flag_error
from talos_stacks.simulator.machine.resources import kubernetes as resources
from talos_stacks.simulator.machine.resources.base import ResourceContext
from talos_stacks.simulator.machine.services.etcd_spec import fingerprint
from talos_stacks.simulator.machine.settings import CERTIFICATES, RETRY, STATIC_POD_POLL, STOP
from talos_stacks.simulator.machine.views import Pod

_DEFAULT_IMAGE = "ghcr.io/siderolabs/kubelet:v1.36.2"
_ETCD_CAS = "talos.dev/etcd-ca-fingerprint"
"""The annotation that replaces the API server's pod for other etcd CAs (Talos v1.15.0, k8stemplates/apiserver.go)."""

_PIDS = itertools.count(2000)


class KubeletService:
    """Starts and restarts the kubelet of one boot. ``error`` is the reason why it keeps exiting, if it does."""

    def __init__(self, session: ResourceContext) -> None:
        self._session = session
        self._task: asyncio.Task[None] | None = None
        self._inputs: list[list[str]] = []
        self.started = 0.0
        self.error = ""
        self.waiting = pulls.PREPARING
        """The state and the message of the service until the kubelet runs."""
        self.has_run = False

    def start(self) -> None:
        self._task = self._session.start_service(self._run())

    def reconcile(self) -> None:
        before = self._inputs
        self._inputs = [resources.versions(self._session, kind) for kind in resources.KUBELET_INPUTS]
        if before != self._inputs:
            self.restart()

    def restart(self) -> None:
        """Restart the kubelet. Pods keep running, but a control plane node releases its VIPs."""
        if self._task and self._session.running:
            self._task.cancel()
            self._session.kubelet.kill()
            self.error, self.waiting = "", pulls.PREPARING
            for vip in self._session.vips:
                vip.step_down()
            self._task = self._session.start_service(self._run(STOP))

    async def _run(self, delay: float = 0.0) -> None:
        session = self._session
        await session.clock.sleep(delay)
        settings, self.started = session.settings, time.time()
        while not is_synchronized(session):
            self.waiting = ("Waiting", "Waiting for time sync")
            await session.clock.sleep(RETRY, at_least=0.2)
        self.waiting = pulls.PREPARING
        try:
            await pulls.pull_for_service(session, "kubelet", settings.image("kubelet") or _DEFAULT_IMAGE)
        except pulls.PullError as error:
            self.waiting = ("Failed", f"Failed to run pre stage: {error}")
            return
        self.has_run = True
        self.error = flag_error("kubelet", settings.kubernetes_version, extra_flags(settings.component("kubelet")))
        if self.error:
            session.record(JournalEvent.COMPONENT_FAILED, component="kubelet")
        else:
            await session.kubelet.run()


class StaticPods:
    """The pods that Talos has ``rendered``, and those that the kubelet has ``polled`` and runs."""

    def __init__(self, session: ResourceContext) -> None:
        self._session = session
        self._poll: asyncio.Task[None] | None = None
        self._replaced = asyncio.Condition()
        self.rendered: dict[str, Pod] = {}
        self.polled: dict[str, Pod] = {}
        self.pull_errors: dict[str, str] = {}
        """Why the kubelet cannot pull the image of a pod, by the pod's name."""
        self.issued_for = ["1"]
        """The version of the root secrets that the components' certificates were issued from."""

    async def start(self) -> None:
        """Wait for etcd and the kubelet, then render the first pods."""
        session = self._session
        await session.clock.wait_until(lambda: session.etcd and session.etcd.healthy and session.kubelet.running)
        self._render()
        self.polled = self.rendered

    def reconcile(self) -> None:
        """Render the pods from the current configuration, and schedule a poll if they changed."""
        session = self._session
        for kind in (*resources.COMPONENTS.values(), *resources.CONFIG_FILES, resources.ISSUED_SECRETS):
            resources.versions(session, kind)
        if (root := resources.versions(session, resources.ROOT_SECRETS)) and root != self.issued_for:
            session.spawn(self._issue_certificates(root))
        if self.rendered:
            self._render()
            if self.rendered != self.polled and (self._poll is None or self._poll.done()):
                self._poll = session.spawn(self._poll_later())

    async def replaced(self, name: str, pod: Pod | None) -> None:
        async with self._replaced:
            await self._replaced.wait_for(lambda: self.polled.get(name) != pod)

    async def _issue_certificates(self, root: list[str]) -> None:
        await self._session.clock.sleep(CERTIFICATES)
        if root == resources.versions(self._session, resources.ROOT_SECRETS):
            self.issued_for = root
            self.reconcile()

    async def _poll_later(self) -> None:
        clock = self._session.clock
        await clock.sleep(STATIC_POD_POLL)
        await clock.wait_until(lambda: self._session.kubelet.running)
        async with self._replaced:
            self.polled = self.rendered
            self._replaced.notify_all()

    def _render(self) -> None:
        enabled = (app for app in resources.STATIC_PODS if resources.is_enabled(self._session.settings, app))
        self.rendered = {app: self._pod(app) for app in enabled}
        resources.versions(self._session, resources.RENDERED_PODS)

    def _pod(self, app: str) -> Pod:
        session = self._session
        (secrets,) = resources.versions(session, resources.ISSUED_SECRETS)
        versions = {CONFIG_VERSION: resources.version_of(session, app), SECRETS_VERSION: secrets}
        if app == resources.API_SERVER:
            files = [version for kind in resources.CONFIG_FILES for version in resources.versions(session, kind)]
            if releases.minor(session.entry.version) < releases.SCHEDULER_APART:
                files.append(resources.version_of(session, resources.SCHEDULER))
            versions[CONFIG_FILE_VERSION] = "".join(files)
            if releases.minor(session.entry.version) >= releases.MANAGED_ETCD:
                versions[_ETCD_CAS] = fingerprint(session.settings.accepted_etcd_cas)
        flags = extra_flags(session.settings.component(resources.SECTIONS[app]))
        return Pod(app, resources.image_of(session, app), flags, versions)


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
        fails_probes = self._session.fault("static-pod-unready")
        return [name_of(pod.manifest) for pod in self.started.values() if fails_probes or not pod.running]

    async def _poll_later(self) -> None:
        await self._session.clock.sleep(STATIC_POD_POLL)
        unchanged = {key: pod for key, pod in self.started.items() if pod.manifest == self.rendered.get(key)}
        self.started = {key: unchanged.get(key) or UserPod(manifest) for key, manifest in self.rendered.items()}


def name_of(pod: Document) -> str:
    """Return ``<namespace>/<name>``."""
    metadata = section(pod.get("metadata"))
    return f"{metadata.get('namespace', 'default')}/{metadata.get('name', '')}"
