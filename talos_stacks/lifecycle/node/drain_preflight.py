"""Find what would stop the drain of any node of a rollout, before the first node changes. Each drain checks again."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.kubernetes.drain import pods_to_evict
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.clients.talos.models import Stage
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import ONE_TRY, QUICK_PROBE, Report, warn
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload import casualties
from talos_stacks.lifecycle.workload.baseline import gather_few
from talos_stacks.lifecycle.workload.spec import WorkloadCheck

WILL_STOP = "no drain will begin on a node with these, because they would not come back:"


@dataclass(frozen=True)
class Obstacles:
    """The pods and VMs that stop drains, by the name of their node."""

    by_node: Mapping[str, Sequence[Reference]]

    def __bool__(self) -> bool:
        return bool(self.by_node)

    def describe(self, summary: str) -> list[str]:
        lines = [f"  {name}: {kind}" for name, found in self.by_node.items() for kind in casualties.describe(found)]
        return [summary, *lines, casualties.describe_fix(item for found in self.by_node.values() for item in found)]


async def find_obstacles(
    api: Client, client_pool: ClientPool, drained: Sequence[NodeRef], check: WorkloadCheck
) -> Obstacles:
    """Return what stops the drains of these nodes. Raises KubernetesError."""

    async def find(machine: NodeRef) -> list[Reference]:
        node = await nodes.node_at(api, machine.address, machine.name)
        found = await casualties.find_protected(api, await pods_to_evict(api, node.name), check) if node else []
        return found if found and await _needs_repair(api, client_pool, machine) is not True else []

    results = zip(drained, await gather_few(map(find, drained)), strict=True)
    return Obstacles({machine.name: found for machine, found in results if found})


async def _needs_repair(api: Client, client_pool: ClientPool, machine: NodeRef) -> bool | Unknown:
    """Silence from Talos is no sign of damage while the Node is ready, because a kubeadm machine has no Talos API."""
    node = await nodes.node_at(api, machine.address, machine.name)
    if node is None or not node.ready:
        return True
    try:
        status = await (await client_pool.client(machine)).machine_status()
    except TalosError as error:
        return Unknown.from_error(error)
    return not (status.stage is Stage.RUNNING and status.ready)


async def require_drainable(
    guard: WorkloadCheck | None,
    drained: Sequence[NodeRef],
    control_planes: Sequence[NodeRef],
    credentials: Credentials,
    report: Report,
    *,
    changing: Sequence[NodeRef] = (),
) -> None:
    """Raise OperationError if a pod or a VM would stop one of the drains.

    It only warns if one of these nodes, or of the other ``changing`` ones, is unhealthy: the rollout may be its repair.
    For the same reason, it only warns if Kubernetes does not answer.
    """
    if guard is None or not drained:
        return
    try:
        async with QUICK_PROBE.client_pool(credentials) as client_pool:
            api = await ready_api(client_pool, control_planes, control_planes[-1], ONE_TRY)
            obstacles = await find_obstacles(api, client_pool, drained, guard)
            if not obstacles:
                return
            unhealthy = await gather_few(_needs_repair(api, client_pool, machine) for machine in {*drained, *changing})
    except (NotReady, KubernetesError) as error:
        warn(report, f"each node is checked only before its own drain for pods that would not come back: {error}")
        return
    if not any(answer is True for answer in unhealthy):
        raise OperationError("\n".join(obstacles.describe("no node was drained, because these would not come back:")))
    warn(report, "\n".join(obstacles.describe(WILL_STOP)))
