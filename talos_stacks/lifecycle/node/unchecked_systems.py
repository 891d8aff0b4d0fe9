"""Find the replicated systems in a cluster that no health check protects."""

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.health.probes import ONE_TRY
from talos_stacks.health.workload.presets import PRESETS, find_unchecked
from talos_stacks.health.workload.spec import GUIDE
from talos_stacks.lifecycle.node.kubernetes_node import any_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node.task_inputs import health_checks_of
from talos_stacks.topology import Topology


async def describe_unchecked_systems(topology: Topology, credentials: Credentials) -> list[tuple[str, str]] | None:
    """Return a message and a hint for each such system, or None if Kubernetes is unreachable."""
    control_planes = [NodeRef.of(node) for node in topology.controlplanes]
    try:
        async with any_api(control_planes, credentials, ONE_TRY) as client:
            names = await find_unchecked(client, health_checks_of(topology).checks)
    except (NotReady, KubernetesError):
        return None
    return [
        (
            f"the cluster runs {PRESETS[name].product}, but rollouts do not wait for it to recover between nodes",
            f"add {name} to rollout.healthChecks ({GUIDE})",
        )
        for name in names
    ]
