"""Image pulls, through the legacy ImagePull RPC and through ImageService."""

import hashlib
import re
from collections.abc import AsyncIterator, Mapping

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import common_pb2, image_pb2, machine_pb2
from talos_stacks.releases.versions import ImageRef
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import durations, releases
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.boot_session import BootSession

_PART = r"[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*"
_HOST = r"(?:[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?|\[[0-9A-Fa-f:]+\])(?::[0-9]+)?"
_REFERENCE = re.compile(
    rf"(?:{_HOST}/)?{_PART}(?:/{_PART})*(?:(?::\w[\w.-]{{0,127}})(?:@\w+:[0-9a-fA-F]{{32,}})?|@\w+:[0-9a-fA-F]{{32,}})"
)
"""An image reference as containerd parses it. A tag or digest is required, because no installer is tagged `latest`."""
_SIZE = 100_000_000  # bytes of an image's only layer
_RETRY_FOR, _RETRY_EVERY = 1200.0, 60.0  # simulated seconds


async def fetch(session: BootSession, image: str, *, retries: bool = True) -> None:
    """Pull an image without keeping it. Raises GRPCError for an invalid name and for a failed pull.

    With ``retries``, any failure but "not found" is retried for 20 minutes, and the caller gets nothing meanwhile
    (Talos v1.13.9, internal/pkg/containers/image/image.go).
    """
    _validate_reference(image)
    machine, clock = session.machine, session.clock
    failure = f'failed to pull image "{image}": failed to resolve reference "{image}"'
    attempts = int(_RETRY_FOR / _RETRY_EVERY) if retries else 1
    while machine.fault("registry-unreachable"):
        machine.record(JournalEvent.PULL_FAILED, image=image)
        attempts -= 1
        if not attempts:
            raise GRPCError(Status.UNKNOWN, f"{failure}: failed to do request: dial tcp: i/o timeout")
        await clock.sleep(_RETRY_EVERY)
    await clock.sleep(durations.PULL)
    if error := machine.pull_error(image):
        prefix = "1 error(s) occurred:\n\t" if retries else ""
        raise GRPCError(Status.NOT_FOUND, f"error pulling image: {prefix}{failure}: {error}")


async def _fetch_if_absent(session: BootSession, namespace: int, image: str) -> bool:
    """Pull an image for an API call, unless the namespace has it; return whether it was downloaded."""
    if (namespace, image) in session.machine.images:
        return False
    await fetch(session, image, retries=releases.minor(session.entry.version) < releases.SINGLE_PULL)
    return True


async def image_pull(call: Call) -> machine_pb2.ImagePullResponse:
    """Pull an image into a containerd namespace."""
    request = call.request
    await _fetch_if_absent(call.session, request.namespace, request.reference)
    _store(call.session, request.namespace, request.reference)
    return machine_pb2.ImagePullResponse(messages=[machine_pb2.ImagePull()])


async def pull(call: Call) -> AsyncIterator[image_pb2.ImageServicePullResponse]:
    """Pull an image into a containerd namespace. Streams the progress, and finally the name with its digest."""
    image, namespace = call.request.image_ref, call.request.containerd.namespace
    _validate_reference(image)
    if namespace == common_pb2.NS_UNKNOWN:
        raise GRPCError(Status.INVALID_ARGUMENT, "unsupported containerd namespace")
    if await _fetch_if_absent(call.session, namespace, image):  # a failed pull sends no progress, as recorded
        yield _progress(image, 0)
        yield _progress(image, _SIZE)
    yield image_pb2.ImageServicePullResponse(name=_store(call.session, namespace, image))


async def images(call: Call) -> AsyncIterator[image_pb2.ImageServiceListResponse]:
    """List the images in a containerd namespace."""
    requested = call.request.containerd.namespace
    for namespace, image in sorted(call.session.machine.images):
        if namespace == requested:
            yield image_pb2.ImageServiceListResponse(name=image)


def _validate_reference(image: str) -> None:
    if not _REFERENCE.fullmatch(image):
        raise GRPCError(Status.INVALID_ARGUMENT, f"failed to parse image reference {image!r}")


def _store(session: BootSession, namespace: int, image: str) -> str:
    digest = hashlib.sha256(image.encode()).hexdigest()
    reference = ImageRef.parse(image)
    pinned = image if reference.digest else f"{reference.repository}@sha256:{digest}"
    session.machine.images |= {(namespace, image), (namespace, pinned)}
    session.record(JournalEvent.IMAGE_PULLED, image=image)
    return pinned


def _progress(image: str, offset: int) -> image_pb2.ImageServicePullResponse:
    statuses = image_pb2.ImageServicePullProgress
    status = statuses.DOWNLOAD_COMPLETE if offset == _SIZE else statuses.DOWNLOADING
    progress = statuses(status=status, offset=offset, total=_SIZE)
    layer = hashlib.sha256(f"layer of {image}".encode()).hexdigest()
    return image_pb2.ImageServicePullResponse(
        pull_progress=image_pb2.ImageServicePullLayer(layer_id=f"sha256:{layer}", progress=progress)
    )


IMAGES: Mapping[str, RpcHandler] = {
    "/machine.MachineService/ImagePull": image_pull,
    "/machine.ImageService/Pull": pull,
    "/machine.ImageService/List": images,
}
