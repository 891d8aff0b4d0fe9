"""Report the disks that Longhorn no longer uses, because their node was erased."""

from collections.abc import Collection, Mapping, Sequence

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.lifecycle.health.probes import ONE_TRY
from talos_stacks.lifecycle.health.workload.erased_disks import LonghornDisks
from talos_stacks.lifecycle.node.kubernetes_node import any_api
from talos_stacks.lifecycle.node.spec import NodeRef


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
    except (NotReady, KubernetesError):
        return []
    return disks.describe(just_erased, kept)
