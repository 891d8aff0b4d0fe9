"""Image pulls, through the legacy ImagePull RPC and through ImageService."""

import hashlib
import re
from collections.abc import AsyncIterator, Mapping

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import common_pb2, image_pb2, machine_pb2
from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import pulls, releases
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.boot_session import BootSession

_PART = r"[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*"
_HOST = r"(?:[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?|\[[0-9A-Fa-f:]+\])(?::[0-9]+)?"
_REFERENCE = re.compile(
    rf"(?:{_HOST}/)?{_PART}(?:/{_PART})*(?:(?::\w[\w.-]{{0,127}})(?:@\w+:[0-9a-fA-F]{{32,}})?|@\w+:[0-9a-fA-F]{{32,}})"
)
"""An image reference as containerd parses it. A tag or digest is required, because no installer is tagged `latest`."""
_SIZE = 100_000_000  # bytes of an image's only layer


async def fetch(session: BootSession, image: str, *, retries: bool = True) -> None:
    """Pull an image without keeping it. Raises GRPCError for an invalid name and for a failed pull.

    With ``retries``, any failure but "not found" is retried for 20 minutes, and the caller gets nothing meanwhile
    (Talos v1.13.9, internal/pkg/containers/image/image.go).
    """
    _validate_reference(image)
    try:
        if retries:
            await pulls.pull_with_retries(session, image, not_found_retries=0)
        else:
            await pulls.pull_once(session, image)
    except pulls.PullError as error:
        if str(error).endswith(pulls.NOT_FOUND):
            raise GRPCError(Status.NOT_FOUND, f"error pulling image: {error}") from None
        raise GRPCError(Status.UNKNOWN, str(error)) from None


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
    if call.request.containerd.driver == common_pb2.CONTAINERD:  # Talos's own containerd, whose store is in memory
        await fetch(call.session, image, retries=releases.minor(call.session.entry.version) < releases.SINGLE_PULL)
        yield image_pb2.ImageServicePullResponse(name=image)
        return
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


async def image_list(call: Call) -> AsyncIterator[machine_pb2.ImageListResponse]:
    """List the images in a namespace of the CRI's containerd."""
    for namespace, image in sorted(call.session.machine.images):
        if namespace == call.request.namespace:
            yield machine_pb2.ImageListResponse(name=image)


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
    "/machine.MachineService/ImageList": image_list,
    "/machine.MachineService/ImagePull": image_pull,
    "/machine.ImageService/Pull": pull,
    "/machine.ImageService/List": images,
}
