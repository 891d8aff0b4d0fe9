"""Find out whether etcd and the kubelet have their images, and why not.

Talos pulls an image in its service's state Preparing, and retries for 20 minutes. Then the service stays Failed.
"""

import contextlib
from collections.abc import Mapping

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.errors import TalosError
from talos_stacks.clients.talos.gen.resources_pb2 import EtcdSpecSpec
from talos_stacks.clients.talos.kubernetes_images import KUBELET
from talos_stacks.clients.talos.models import Service
from talos_stacks.lifecycle.health.pulling import FailedPull, logged_error, stored_name

SERVICES = ("kubelet", "etcd")
JOIN_FAILURE = "failed to build initial etcd cluster"
"""The error of an etcd service that has tried to join for 30 minutes (Talos: services/etcd.go, EtcdJoinTimeout)."""
_RETRIES_ENDED = "error(s) occurred"


def has_started(service: Service) -> bool:
    """Return whether a service has got as far as its process, and so has its image and a log."""
    return service.state == "Running" or service.has_crashed or "going to restart" in service.message


async def has_image(client: Client, service: Service) -> bool:
    """Return whether the node has the image of a service. Raises TalosError."""
    return has_started(service) or await _is_stored(client, await _image_of(client, service))


async def failed_pulls(client: Client, services: Mapping[str, Service]) -> list[FailedPull]:
    """Return the failed pull of each of these services that waits for its image, as far as the node tells."""
    failures = []
    for name in SERVICES:
        with contextlib.suppress(TalosError):
            if name in services and (failure := await _failed_pull(client, services[name])):
                failures.append(failure)
    return failures


async def _failed_pull(client: Client, service: Service) -> FailedPull | None:
    message = service.message
    has_given_up = service.state == "Failed" and _RETRIES_ENDED in message and JOIN_FAILURE not in message
    if service.state != "Preparing" and not has_given_up:
        return None
    image = await _image_of(client, service)
    if not has_given_up and await _is_stored(client, image):  # etcd is also Preparing while it waits to join
        return None
    _, start, log = (await client.dmesg()).rpartition(f"service[{service.id}](Preparing): Running pre state")
    error = logged_error(log, image, has_start=bool(start)) or (message if has_given_up else "")
    return FailedPull.of(client.address, service.id, image, error) if error else None


async def _image_of(client: Client, service: Service) -> str:
    if service.id == KUBELET.name:
        return (await client.component(KUBELET)).image
    spec = (await client.resources("etcd", "EtcdSpecs.etcd.talos.dev")).get("etcd")
    return EtcdSpecSpec.FromString(spec.spec if spec else b"").image


async def _is_stored(client: Client, image: str) -> bool:
    return bool(image) and any(name.endswith(stored_name(image)) for name in await client.system_images())
