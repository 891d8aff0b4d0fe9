"""Tell whether a control plane's API server is ready, when only another one can be queried.

An API server adds itself to the Service ``kubernetes`` once its /readyz passes, and removes itself when it stops.
Source: pkg/controlplane/controller/kubernetesservice in Kubernetes.
"""

from http import HTTPStatus

from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health import etcd_alarms

_SLICE = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"


async def is_missing_from_service(client_pool: ClientPool, machine: Addressable) -> bool:
    """Return whether the Service has none of the node's addresses. Raises TalosError and KubernetesError.

    No API server can add itself during an etcd alarm, so none counts as missing then.
    """
    from talos_stacks.clients.kubernetes.client import Client, KubernetesError  # not needed in a preview

    try:
        async with await Client.of_node(client_pool, machine) as api:
            found = await api.get(_SLICE)
    except KubernetesError as error:
        if error.status == HTTPStatus.NOT_FOUND:  # with --endpoint-reconciler-type=none
            return False
        raise
    listed = {item for endpoint in found.get("endpoints") or () for item in endpoint["addresses"]}
    if str(machine.address) in listed:
        return False
    own = await (await client_pool.client(machine)).resources("network", "AddressStatuses.net.talos.dev")
    if not listed.isdisjoint(name.split("/")[1] for name in own):  # such as eth0/10.0.0.11/24
        return False
    return not await etcd_alarms.active_alarms(client_pool, [machine])
