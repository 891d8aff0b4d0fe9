"""Find what a cluster's controllers created on its platform. Pulumi does not delete these resources."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from talos_stacks.cli.deployed import backend, state
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.talos import CredentialsError, address_map, kubernetes
from talos_stacks.core.errors import CliError
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.state.deployed import DeployedState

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
        leftovers = asyncio.run(_query(state.from_resources(stack, resources, {})))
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
