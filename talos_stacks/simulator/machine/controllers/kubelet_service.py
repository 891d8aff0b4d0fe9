"""The kubelet as a service of Talos, which restarts it whenever its spec or its secrets change.

Source: Talos v1.13.9 controllers/k8s/kubelet_service.go.
"""

import asyncio
import time

from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import durations, pulls
from talos_stacks.simulator.machine.flags import extra_flags, flag_error
from talos_stacks.simulator.machine.resources.base import ResourceContext
from talos_stacks.simulator.machine.resources.kubernetes import KUBELET_INPUTS, versions
from talos_stacks.simulator.machine.time_sync import is_synchronized

_DEFAULT_IMAGE = "ghcr.io/siderolabs/kubelet:v1.36.2"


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
        """Start the kubelet with the current configuration."""
        self._task = self._session.start_service(self._run())

    def reconcile(self) -> None:
        """Restart the kubelet if its settings have changed."""
        before, self._inputs = self._inputs, [versions(self._session, kind) for kind in KUBELET_INPUTS]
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
            self._task = self._session.start_service(self._run(durations.STOP))

    async def _run(self, delay: float = 0.0) -> None:
        session = self._session
        await session.clock.sleep(delay)
        settings, self.started = session.settings, time.time()
        while not is_synchronized(session):
            self.waiting = ("Waiting", "Waiting for time sync")
            await session.clock.sleep(durations.RETRY, at_least=0.2)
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
