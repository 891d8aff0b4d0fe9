"""Delay an output until the cluster is healthy."""

import pulumi

from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady
from talos_stacks.lifecycle.health.conditions import WORKER, control_plane_checks
from talos_stacks.lifecycle.health.polling import WaitOptions, wait
from talos_stacks.topology import Topology

from ..runtime.progress_log import log_info


def when_healthy(
    kubeconfig: pulumi.Output[str], topology: Topology, credentials: pulumi.Output[Credentials]
) -> pulumi.Output[str]:
    """Return an output that resolves once ``kubeconfig`` has and every node is healthy. A preview contacts no node.

    The rollout checks only the nodes that it changes, and an update that follows a failed one may change none.
    """
    if pulumi.runtime.is_dry_run():
        return kubeconfig

    async def check(text: str) -> str:
        identity = await credentials.future()
        assert identity is not None  # noqa: S101 - the kubeconfig is known, and it depends on the credentials
        try:
            await _wait_for_nodes(topology.without_held_nodes(), identity)
        except (NotReady, CredentialsError) as error:
            raise pulumi.RunError(
                f"the resources that use the kubeconfig were not updated, because the cluster is unhealthy: {error}\n"
                "Repair the nodes, or retire them, which erases them; or use"
                ' `cluster.outputs["kubeconfig"]`, which skips this check'
            ) from None
        return text

    return kubeconfig.apply(check)


async def _wait_for_nodes(topology: Topology, credentials: Credentials) -> None:
    """Ignore etcd members outside the topology: Pulumi removes a retiring node only after the program has ended."""
    conditions = control_plane_checks(topology.controlplanes)
    wait_options = WaitOptions(timeout=topology.rollout.timeout, report=log_info)
    await wait([*conditions, *((node, WORKER) for node in topology.workers)], credentials, wait_options=wait_options)
