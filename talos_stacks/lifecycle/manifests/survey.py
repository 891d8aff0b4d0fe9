"""Ask a running cluster which manifests another tool has taken over, for `status` and the preview."""

from collections.abc import Sequence, Set

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady, TalosError
from talos_stacks.clients.talos.machine_config import describe_manifest, name_of
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.lifecycle.health.manifest_status import is_built_in
from talos_stacks.lifecycle.health.polling import NO_RETRY, WaitOptions
from talos_stacks.lifecycle.manifests.apply import Applier
from talos_stacks.lifecycle.manifests.takeover import find_takeovers
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import NodeRef

_PROBE = WaitOptions(timeout=10, call_timeout=3, attempts=1, backoff=NO_RETRY)
UNCHECKED = "could not check whether another tool has taken over a manifest, because no control plane has answered"


async def describe_takeovers(
    control_planes: Sequence[NodeRef], credentials: Credentials, shown: Set[str] | None
) -> list[str]:
    """Return a line for each manifest that is taken over, or one that says that this is unknown.

    ``shown`` has the names of the stack's manifests that are no secrets; by default, all but URLs.
    """
    for node in control_planes:
        try:
            async with _PROBE.client_pool(credentials) as client_pool:
                return await _query(node, client_pool, shown)
        except (NotReady, TalosError, CredentialsError, KubernetesError):
            continue
    return [UNCHECKED]


async def _query(node: NodeRef, client_pool: ClientPool, shown: Set[str] | None) -> list[str]:
    listed = await (await client_pool.client(node)).manifests()
    if not listed:
        return []
    applier = Applier(await ready_api(client_pool, [node], node, _PROBE))
    lines = []
    for takeover in await find_takeovers(applier.objects, (await applier.resolve(listed)).values()):
        name = describe_manifest(name_of(takeover.manifest), None if is_built_in(takeover.manifest) else shown)
        lines.append(takeover.describe(name))
    return lines
