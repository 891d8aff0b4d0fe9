"""Talos's garbage collection of unused images in the system namespace.

Source: Talos v1.13.9, internal/app/machined/pkg/controllers/cri/image_gc.go.
"""

from collections import Counter

from talos_stacks.clients.talos.gen.common_pb2 import NS_SYSTEM
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.pulls import etcd_image

INTERVAL = 900.0
"""Simulated seconds between two sweeps."""
GRACE_SWEEPS = 4
"""Sweeps that an unused image survives. Pulling it again does not restart the count."""


class ImageCollector:
    """Deletes images that have been unused for an hour of this boot, such as an installer that was pulled early."""

    def __init__(self, session: BootContext) -> None:
        self._session = session
        self._sweeps = Counter[str]()

    async def run(self) -> None:
        """Sweep until the session ends."""
        while True:
            await self._session.clock.sleep(INTERVAL, at_least=0.1)
            self.sweep()

    def sweep(self) -> None:
        """Count one more interval for each unused image, and delete those whose grace period is over."""
        machine = self._session.machine
        used = (self._session.settings.image("kubelet"), etcd_image(self._session))
        unused = [image for namespace, image in sorted(machine.images) if namespace == NS_SYSTEM and image not in used]
        self._sweeps = Counter({image: self._sweeps[image] + 1 for image in unused})
        for image in unused:
            if self._sweeps[image] > GRACE_SWEEPS:
                del self._sweeps[image]
                machine.images.remove((NS_SYSTEM, image))
                machine.record(JournalEvent.IMAGE_DELETED, image=image)
