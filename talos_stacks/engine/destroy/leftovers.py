"""Find what a destroy leaves on the platform, and what it erases of a foundation."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.talos import CredentialsError, address_map, kubernetes
from talos_stacks.core import tokens
from talos_stacks.core.errors import CliError, OperationError
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.engine import backend, stack_state
from talos_stacks.engine.cluster.context import run_async
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.engine.stack_state import protected_urns
from talos_stacks.state import StateIndex, reveal
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.erasures import describe_foundation_data, has_storage, is_foundation_data

Objects = Sequence[Mapping[str, Any]]
_CLOUD_FINALIZER = "service.kubernetes.io/load-balancer-cleanup"
"""A cloud controller manager adds this to a Service before it creates the load balancer."""
_ADVICE = (
    "they may still be billed, and a load balancer can block the deletion of the network. To remove them, first delete"
    " their Services and PersistentVolumeClaims. That deletes the volumes' data, so copy what you need before."
    " Delete unclaimed volumes, and those with the reclaim policy Retain, on the platform:"
    " docs/how-to/nodes.md#destroy-a-cluster"
)


def describe_leftovers(stack: StackFile, resources: backend.Resources) -> list[str]:
    """Return the lines that warn about load balancers and volumes. A broken cluster can still be destroyed."""
    leftovers = None
    with suppress(CliError, CredentialsError):
        leftovers = asyncio.run(_query(stack_state.from_resources(stack, resources, {})))
    if leftovers is None:
        return ["Kubernetes could not be queried; any load balancers and volumes that it created will stay", _ADVICE]
    return ["these will stay, unless they are stored on the nodes:", *leftovers, _ADVICE] if leftovers else []


async def _query(deployed: DeployedState) -> list[str] | None:
    """Return the leftovers according to the first control plane that responds, or None if none does."""
    context = kubernetes.Identity.of(deployed.admin_kubeconfig).context()
    for name, address in deployed.locations.items():
        if deployed.role_of(name) != "controlplane":
            continue
        with suppress(KubernetesError):
            async with Client(address_map.url(address, KUBERNETES_API_PORT), context, timeout=3) as api:
                services, volumes = [await api.get(f"/api/v1/{kind}") for kind in ("services", "persistentvolumes")]
            return [*_load_balancers(services["items"]), *_volumes(volumes["items"])]
    return None


def _load_balancers(services: Objects) -> Iterator[str]:
    for metadata in (service["metadata"] for service in services):
        if _CLOUD_FINALIZER in metadata.get("finalizers", ()):
            yield f"  the load balancer of Service {metadata['namespace']}/{metadata['name']}"


def _volumes(volumes: Objects) -> Iterator[str]:
    for spec in (volume["spec"] for volume in volumes):
        if csi := spec.get("csi"):
            owner = f", claimed by {claim['namespace']}/{claim['name']}" if (claim := spec.get("claimRef")) else ""
            yield f"  volume {csi['volumeHandle']} of {csi['driver']}{owner}"


def require_unused_foundation(stack: str, resources: StateIndex) -> None:
    """Raise CliError if another stack's cluster uses the network.

    The Guard resource would object only after the protection is lifted, and this stack's own cluster is destroyed.
    """
    guard = resources.only(tokens.GUARD)
    if guard is None:
        return
    from talos_stacks.platforms.scaleway.network_users import require_unused_network  # slow to import

    keys = reveal(resources.provider_inputs(guard))
    leaving = stack if resources.only(tokens.CLUSTER) else ""
    try:
        run_async(lambda: require_unused_network(guard.input("network"), keys, leaving=leaving))
    except OperationError as error:
        raise CliError(str(error)) from None


def describe_destroyed_foundation(resources: StateIndex) -> Iterator[str]:
    """Say which data is erased, and which is kept because it stays protected, or something protected needs it."""
    yield "the foundation will be destroyed"
    kept = {item.urn for item in resources if item.is_protected} - {*protected_urns(resources)}
    for item in reversed([*resources]):  # The state has each resource after its dependencies.
        if item.urn in kept:
            kept.update(item.dependencies)
    for item in resources:
        if is_foundation_data(item) and has_storage(item):
            yield f"   {describe_foundation_data(item)} is {'kept' if item.urn in kept else 'erased'}"
