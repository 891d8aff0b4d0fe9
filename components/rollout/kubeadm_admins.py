"""Let the admin.conf of a kubeadm PKI administer a new cluster.

From 1.29 on, kubeadm issues that certificate for a group of its own, and `kubeadm init` binds the group once. The
binding is in no machine config here either, so that deleting it revokes admin.conf permanently.
"""

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.client import unless_conflict
from talos_stacks.clients.talos import Credentials
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.manifests.run import retry_with_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.migration.kubeadm.leftovers import ADMINISTRATORS
from talos_stacks.topology import Topology

_RBAC = "rbac.authorization.k8s.io"
_BINDING = {
    "apiVersion": f"{_RBAC}/v1",
    "kind": "ClusterRoleBinding",
    "metadata": {"name": ADMINISTRATORS},
    "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": "cluster-admin"},
    "subjects": [{"apiGroup": _RBAC, "kind": "Group", "name": ADMINISTRATORS}],
}


async def bind_kubeadm_admins(topology: Topology, credentials: Credentials, wait_options: WaitOptions) -> None:
    """Create the binding, unless the stack's own manifests have one of its name. Raises NotReady, OperationError."""

    async def create(api: Client) -> None:
        with unless_conflict():
            await api.post(f"/apis/{_RBAC}/v1/clusterrolebindings", _BINDING)

    control_planes = [NodeRef.of(node) for node in topology.controlplanes]
    async with wait_options.client_pool(credentials) as client_pool:
        waiting_for, hint = f"the ClusterRoleBinding {ADMINISTRATORS}", "run `talos-stacks up` again"
        await retry_with_api(control_planes, client_pool, wait_options, waiting_for, create, hint)
