"""Prove that a running etcd has the data of a snapshot.

A leader proves nothing: the node may have joined the old members, or someone may have bootstrapped an empty etcd.
"""

from dataclasses import dataclass

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.talos import Credentials, CredentialsError, TalosError
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health.polling import WaitOptions, label, poll_until
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.snapshots.restore import clear_restored_alarms


@dataclass(frozen=True)
class RunningEtcd:
    """The observed revision of the etcd on a node, and the revisions that it can have if it is the restored one."""

    machine: Addressable
    revision: int
    expected: range

    @property
    def is_restored(self) -> bool:
        return self.revision in self.expected

    @property
    def problem(self) -> str:
        return (
            f"the snapshot was not restored: {label(self.machine)} runs an etcd with other data, whose revision"
            f" {self.revision} does not follow from the snapshot"
        )


async def finish_restore(
    machine: Addressable, expected: range, credentials: Credentials, *, wait_options: WaitOptions
) -> RunningEtcd:
    """Observe the etcd on a node, and clear its alarms only if it is the restored one. Raises NotReady."""
    async with wait_options.client_pool(credentials) as client_pool:
        revision = await poll_until(machine, lambda: _read_revision(client_pool, machine), wait_options)
    running = RunningEtcd(machine, revision, expected)
    if running.is_restored:
        await clear_restored_alarms(machine, credentials, wait_options)
    return running


async def _read_revision(client_pool: ClientPool, machine: Addressable) -> int | Unknown:
    """Ask Kubernetes, because Talos reports no revision. /readyz is skipped, since an etcd alarm can make it fail."""
    try:
        endpoint = client_pool.kubernetes_url(machine), await client_pool.kubernetes_context(machine)
        return await nodes.current_revision(await client_pool.cached_client(endpoint, lambda: Client(*endpoint)))
    except (TalosError, CredentialsError, KubernetesError) as error:
        client_pool.forget_kubernetes(machine)
        hint = f"see `talosctl -n {machine.address} containers -k` and the kube-apiserver logs"
        return Unknown(str(error), hint, "the Kubernetes API to show whether etcd has the snapshot's data")
