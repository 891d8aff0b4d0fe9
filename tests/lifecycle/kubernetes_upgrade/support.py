"""The nodes of the simulated cluster, and its API server."""

from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi
from tests.simulator.machine.lab import Lab

PLANES = ("cp1", "cp2", "cp3")
MACHINES = (*PLANES, "w1")


async def api(lab: Lab) -> KubeApi:
    server = next(node.session.kubeapi for node in map(lab.named, PLANES) if node.session)
    assert isinstance(server, KubeApi)
    return server
