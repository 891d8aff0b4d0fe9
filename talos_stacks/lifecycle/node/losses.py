"""List what draining and erasing nodes will destroy, and report the disks that Longhorn has lost by it."""

from collections.abc import Collection, Mapping, Sequence

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, nodes
from talos_stacks.clients.kubernetes.drain import pods_to_evict
from talos_stacks.clients.kubernetes.objects import Object
from talos_stacks.clients.kubernetes.volumes import local_volumes
from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.clients.talos.hardware import mounts_outside_ephemeral
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core.progress import WARNING_PREFIX
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.polling import ONE_TRY, WaitOptions
from talos_stacks.lifecycle.node.drain_preflight import WILL_STOP, Obstacles, find_obstacles
from talos_stacks.lifecycle.node.kubernetes_node import any_api, ready_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload import casualties
from talos_stacks.lifecycle.workload.baseline import gather_few
from talos_stacks.lifecycle.workload.longhorn import LonghornDisks, find_last_replicas
from talos_stacks.lifecycle.workload.spec import WorkloadCheck

_NO_OBSTACLES = Obstacles({})


async def describe_losses(
    drained: Sequence[NodeRef],
    erased: Collection[str],
    control_planes: Sequence[NodeRef],
    credentials: Credentials,
    kept: Collection[str] = (),
    guard: WorkloadCheck | None = None,
) -> list[str]:
    """Return the lines of the warnings, or none if nothing is lost. ``erased`` names some of the drained nodes.

    ``kept`` has the mount points that their erasure does not touch. What the ``guard`` protects is not lost, but stops
    the drain.
    """
    try:
        async with ONE_TRY.client_pool(credentials) as client_pool:
            api = await ready_api(client_pool, control_planes, control_planes[-1], ONE_TRY)
            obstacles = await find_obstacles(api, client_pool, drained, guard) if guard else _NO_OBSTACLES
            losses = await find_losses(api, drained, erased, kept, obstacles)
    except NotReady, KubernetesError:
        unknown = "Kubernetes could not be queried, so it is unknown which pods and local volumes will be lost"
        return [f"{WARNING_PREFIX}{unknown}"]
    lines = [f"{WARNING_PREFIX}this will be lost:", *(f"  {loss}" for loss in losses)] if losses else []
    return [*lines, *obstacles.describe(f"{WARNING_PREFIX}{WILL_STOP}")] if obstacles else lines


async def find_losses(
    api: Client,
    drained: Sequence[NodeRef],
    erased: Collection[str],
    kept: Collection[str] = (),
    obstacles: Obstacles = _NO_OBSTACLES,
) -> list[str]:
    """Return one line for each node and kind of loss. Raises KubernetesError."""
    scratch_pods: list[str] = []

    async def describe(machine: NodeRef) -> list[str]:
        node = await nodes.node_at(api, machine.address, machine.name)
        node = node or Node.of({"metadata": {"name": machine.name}})  # volumes outlive a deleted Node
        pods = await pods_to_evict(api, node.name)
        protected = obstacles.by_node.get(machine.name, ())
        ended = [item for item in await casualties.find_casualties(api, pods) if item not in protected]
        lost = {}
        if machine.name in erased:
            lost["local volumes, if their disk is erased or leaves"] = await local_volumes(api, node)
            last = await find_last_replicas(api, [node.name], kept)
            lost["last replicas of Longhorn volumes, which block the erasure"] = last
        scratch_pods.extend(_name(pod) for pod in pods if _has_scratch_data(pod))
        data = (f"{kind}: {', '.join(sorted(names))}" for kind, names in lost.items() if names)
        return [f"{machine.name}: {loss}" for loss in (*casualties.describe(ended), *data)]

    lines = [line for lines in await gather_few(map(describe, drained)) for line in lines]
    if scratch_pods:  # most clusters have many, and few of them matter
        lines.append(f"the emptyDir data of {join_names(sorted(scratch_pods), limit=5)}")
    return lines


async def find_kept_mounts(client_pool: ClientPool, machine: Addressable) -> list[str]:
    """Return the mount points whose data survives an erasure of /var. There are none if the machine cannot tell.

    The stack file is no evidence: until a volume is ready, pods write to its path on the system disk.
    """
    try:
        return await mounts_outside_ephemeral(await client_pool.client(machine))
    except TalosError:
        return []


async def read_kept_mounts(machine: Addressable, credentials: Credentials, wait_options: WaitOptions) -> list[str]:
    async with wait_options.client_pool(credentials) as client_pool:
        return await find_kept_mounts(client_pool, machine)


def _name(pod: Object) -> str:
    return f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"


def _has_scratch_data(pod: Object) -> bool:
    return any("emptyDir" in volume for volume in pod["spec"].get("volumes") or ())


async def describe_erased_disks(
    control_planes: Sequence[NodeRef],
    credentials: Credentials,
    just_erased: Collection[str] = (),
    kept: Mapping[str, Collection[str]] | None = None,
) -> list[tuple[str, str]]:
    """Return a message and a hint for each such disk. There are none if Kubernetes is unreachable."""
    try:
        async with any_api(control_planes, credentials, ONE_TRY) as client:
            disks = await LonghornDisks.read(client)
    except NotReady, KubernetesError:
        return []
    return disks.describe(just_erased, kept)
