"""The kubelet as a service of Talos, which restarts it whenever its spec or its secrets change.

Source: Talos v1.13.9 controllers/k8s/kubelet_service.go.
"""

import asyncio
import time
from typing import TYPE_CHECKING

from talos_stacks.simulator.machine import durations
from talos_stacks.simulator.machine.flags import extra_flags, flag_error
from talos_stacks.simulator.machine.resources.kubernetes import KUBELET_INPUTS, versions

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session


class KubeletService:
    """Starts and restarts the kubelet of one boot. ``error`` is why its process keeps exiting, if it does."""

    def __init__(self, session: "Session") -> None:
        """The kubelet does not run before ``start``."""
        self._session = session
        self._task: asyncio.Task[None] | None = None
        self._inputs: list[list[str]] = []
        self.started = 0.0
        self.error = ""

    def start(self) -> None:
        """Start the kubelet with the current configuration."""
        self._task = self._session.start_service(self._run())

    def reconcile(self) -> None:
        """Restart a kubelet that was started with other settings."""
        before, self._inputs = self._inputs, [versions(self._session, kind) for kind in KUBELET_INPUTS]
        if before != self._inputs:
            self.restart()

    def restart(self) -> None:
        """Stop the kubelet and start it again. Pods keep running, but a control plane gives up its VIPs."""
        if self._task and self._session.running:
            self._task.cancel()
            self._session.kubelet.cut()
            self.error = ""
            for vip in self._session.vips:
                vip.step_down()
            self._task = self._session.start_service(self._run(durations.STOP))

    async def _run(self, delay: float = 0.0) -> None:
        session = self._session
        await session.machine.world.clock.sleep(delay)
        settings, self.started = session.settings, time.time()
        self.error = flag_error("kubelet", settings.kubernetes_version, extra_flags(settings.component("kubelet")))
        if self.error:
            session.machine.record("component-failed", component="kubelet")
        else:
            await session.kubelet.run()
