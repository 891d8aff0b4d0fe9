"""Short waits for health conditions."""

from talos_stacks.lifecycle.health.conditions import RUNS_KUBERNETES, WORKER, first_unmet
from talos_stacks.lifecycle.health.polling import Backoff, WaitOptions, wait
from talos_stacks.lifecycle.node.spec import NodeRef
from tests.clients.talos.machines import FakeCluster

QUICK = Backoff(first=0.01, factor=1.0, longest=0.01)
ONE_POLL = Backoff(first=1000.0)  # the second poll would be after the deadline


def wait_options(cluster: FakeCluster, **options: object) -> WaitOptions:
    options = {"timeout": 60.0, "backoff": QUICK, **options}
    return WaitOptions(ports=cluster.ports, **options)  # type: ignore[arg-type]


WAIT_OPTIONS = WaitOptions(timeout=90)


class Node:
    """A simulated node of the module's cluster, with its health gate."""

    def __init__(self, lab, name):
        self.lab, self.simulated = lab, lab.named(name)
        self.machine = NodeRef(name, self.simulated.hardware.address)
        self.role, self.gate = ("worker", WORKER) if name == "w1" else ("controlplane", RUNS_KUBERNETES)

    async def apply(self, *patches):
        await self.lab.apply(self.simulated, self.lab.configuration(self.machine.name, self.role, *patches, vip=True))

    async def unmet(self, *conditions):
        async with WAIT_OPTIONS.client_pool(self.lab.credentials()) as client_pool:
            return await first_unmet(client_pool, self.machine, conditions or self.gate)

    async def passes_gate(self):
        await wait([(self.machine, self.gate)], self.lab.credentials(), wait_options=WAIT_OPTIONS)

    def containers(self):
        return {container.pod.name: container.id for container in self.simulated.session.containers}
