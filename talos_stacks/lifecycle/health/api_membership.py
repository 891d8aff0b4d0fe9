"""Tell whether a control plane's API server is ready, when only another one can be queried.

An API server adds itself to the Service ``kubernetes`` once its /readyz passes, and removes itself when it stops.
Source: pkg/controlplane/controller/kubernetesservice in Kubernetes.
"""

from http import HTTPStatus

from talos_stacks.clients.talos import kubernetes
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health import etcd_alarms

_SLICE = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"


async def is_missing_from_service(client_pool: ClientPool, machine: Addressable) -> bool:
    """Return whether the Service has none of the node's addresses. Raises TalosError and KubernetesProbeError.

    No API server can add itself during an etcd alarm, so none counts as missing then.
    """
    address, context = str(machine.address), await client_pool.kubernetes_context(machine)
    try:
        port = client_pool.ports.kubernetes
        found = await kubernetes.get(address, context, _SLICE, port=port, timeout=client_pool.call_timeout)
    except kubernetes.KubernetesProbeError as error:
        if error.status == HTTPStatus.NOT_FOUND:  # with --endpoint-reconciler-type=none
            return False
        raise
    listed = {item for endpoint in found.get("endpoints") or () for item in endpoint["addresses"]}
    if address in listed:
        return False
    own = await (await client_pool.client(machine)).resources("network", "AddressStatuses.net.talos.dev")
    if not listed.isdisjoint(name.split("/")[1] for name in own):  # such as eth0/10.0.0.11/24
        return False
    return not await etcd_alarms.active_alarms(client_pool, [machine])
