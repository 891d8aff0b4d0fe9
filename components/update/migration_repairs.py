"""Recognize the changes that repair a node which has joined a kubeadm cluster with a wrong setting.

The change rules compare a node with its previous config. During a migration, the cluster's settings are kubeadm's.
"""

from collections.abc import Iterator
from contextlib import suppress

import pulumi

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.kubernetes.config_maps import read_kubeadm_objects
from talos_stacks.clients.kubernetes.objects import list_items
from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady, TalosError
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.findings import FindingsError
from talos_stacks.lifecycle.health.polling import QUICK_PROBE
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.machineconfig.checks.waivers import ENCRYPTION_PROVIDER
from talos_stacks.machinery.encryption import IDENTITY, provider_names
from talos_stacks.migration.kubeadm.objects import from_api
from talos_stacks.migration.kubeadm.preflight.talos_configs import is_encrypted, shared_settings
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster

from ..changes.change import StackChange

_SECRETS = "/api/v1/secrets"
_PAGE_SIZE = 100
_UNDECRYPTABLE = "unable to transform key"  # kube-apiserver's message for a wrong key or provider, and for none


async def find_repairs(change: StackChange, credentials: Credentials) -> set[tuple[str, str]]:
    """Return ``Observations.repairs``. There are none unless a kubeadm control plane responds."""
    remaining = change.state.remaining_kubeadm_control_planes
    machines = change.topology.kubeadm.nodes if change.topology.kubeadm else ()
    servers = [NodeRef.of(old) for old in machines if old.name in remaining]
    if not servers:
        return set()
    try:
        async with QUICK_PROBE.client_pool(credentials) as client_pool:
            kubeadm = await ready_api(client_pool, servers, servers[-1], QUICK_PROBE)
            cluster = SourceCluster([*from_api(await read_kubeadm_objects(kubeadm, {}, pulumi.log.warn))])
            repairs = set(_shared_settings(change, cluster))
            with suppress(KubernetesError):
                if await _reads_secrets(kubeadm):  # So none of them needs a key that only a Talos node has.
                    names = await _nodes_with_wrong_keys(change, cluster, client_pool)
                    repairs |= {(name, ENCRYPTION_PROVIDER) for name in names}
            return repairs
    except (NotReady, KubernetesError, FindingsError) as error:
        pulumi.log.warn(f"cannot check whether this change restores the settings of the kubeadm cluster: {error}")
        return set()


def _shared_settings(change: StackChange, cluster: SourceCluster) -> Iterator[tuple[str, str]]:
    for _, node in change.existing_nodes:
        if final := change.render(node):
            yield from ((node.name, setting) for setting in shared_settings(cluster, final.configuration))


async def _nodes_with_wrong_keys(change: StackChange, cluster: SourceCluster, client_pool: ClientPool) -> list[str]:
    """The API does not serve kubeadm's keys, so only a failed read shows that a node lacks them."""
    names = []
    for old, node in change.control_planes:
        final = change.render(node)
        if is_encrypted(cluster):
            with suppress(TalosError, CredentialsError, KubernetesError):
                async with await Client.of_node(client_pool, NodeRef.of(node)) as talos:
                    if not await _reads_secrets(talos):
                        names.append(node.name)
        elif final and provider_names(old.configuration)[0] != IDENTITY == provider_names(final.configuration)[0]:
            names.append(node.name)
    return names


async def _reads_secrets(client: Client) -> bool:
    """Return whether an API server can decrypt all Secrets. Raises KubernetesError for any other failure."""
    try:
        async for _ in list_items(client, _SECRETS, _PAGE_SIZE):
            pass
    except KubernetesError as error:
        if _UNDECRYPTABLE not in error.message:
            raise
        return False
    return True
