"""Render the control plane's static pods from the configuration, and simulate the kubelet polling for them.

Sources: Talos v1.13.9 controllers/k8s/control_plane_static_pod.go and render_config_static_pods.go, the kubelet's
default ``httpCheckFrequency``, and the recording timeline-apiserver-bad-flag.json. The delay is always a whole period.
"""

import asyncio

from talos_stacks.lifecycle.health.desired_pods import CONFIG_FILE_VERSION, CONFIG_VERSION, SECRETS_VERSION
from talos_stacks.simulator.machine import durations, releases
from talos_stacks.simulator.machine.flags import extra_flags
from talos_stacks.simulator.machine.pods import Pod
from talos_stacks.simulator.machine.resources import kubernetes as resources
from talos_stacks.simulator.machine.resources.base import ResourceContext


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
        while not (session.etcd and session.etcd.healthy and session.kubelet.running):
            await session.clock.sleep(1.0, at_least=0.1)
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
        """Wait until the kubelet has a different pod of this name."""
        async with self._replaced:
            await self._replaced.wait_for(lambda: self.polled.get(name) != pod)

    async def _issue_certificates(self, root: list[str]) -> None:
        await self._session.clock.sleep(durations.CERTIFICATES)
        if root == resources.versions(self._session, resources.ROOT_SECRETS):
            self.issued_for = root
            self.reconcile()

    async def _poll_later(self) -> None:
        clock = self._session.clock
        await clock.sleep(durations.STATIC_POD_POLL)
        while not self._session.kubelet.running:
            await clock.sleep(1.0, at_least=0.1)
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
        flags = extra_flags(session.settings.component(resources.SECTIONS[app]))
        return Pod(app, resources.image_of(session, app), flags, versions)
