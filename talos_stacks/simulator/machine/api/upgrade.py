"""The RPCs that pull images and upgrade Talos: ImageService, LifecycleService and their legacy forms."""

import asyncio
import hashlib
import re
import uuid
from collections.abc import AsyncIterator, Mapping
from urllib.parse import urlsplit

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import common_pb2, image_pb2, lifecycle_pb2, machine_pb2
from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import boot, drain, pulls, releases
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.api.lifecycle import end_session
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.etcd_client import EtcdError
from talos_stacks.simulator.machine.sequences import POWER_CYCLE, REBOOT, STAGE_UPGRADE, UPGRADE
from talos_stacks.simulator.machine.services.etcd import Etcd

_PART = r"[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*"
_HOST = r"(?:[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?|\[[0-9A-Fa-f:]+\])(?::[0-9]+)?"
_REFERENCE = re.compile(
    rf"(?:{_HOST}/)?{_PART}(?:/{_PART})*(?:(?::\w[\w.-]{{0,127}})(?:@\w+:[0-9a-fA-F]{{32,}})?|@\w+:[0-9a-fA-F]{{32,}})"
)
"""An image reference as containerd parses it. A tag or digest is required, because no installer is tagged `latest`."""
_SIZE = 100_000_000  # bytes of an image's only layer

_LOCK = "talos:v1:upgrade"
_LEASE = 60  # real seconds, because etcd runs in real time
_INVALID = "error validating etcd for upgrade: "

Progress = lifecycle_pb2.LifecycleServiceInstallProgress
_CHUNK = 512  # bytes of output in one message, as in the recording installer-fails.json


async def _fetch(session: BootSession, image: str, *, retries: bool = True) -> None:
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
    await _fetch(session, image, retries=releases.minor(session.entry.version) < releases.SINGLE_PULL)
    return True


async def _image_pull(call: Call) -> machine_pb2.ImagePullResponse:
    request = call.request
    await _fetch_if_absent(call.session, request.namespace, request.reference)
    _store(call.session, request.namespace, request.reference)
    return machine_pb2.ImagePullResponse(messages=[machine_pb2.ImagePull()])


async def _pull(call: Call) -> AsyncIterator[image_pb2.ImageServicePullResponse]:
    """Pull an image into a containerd namespace. Streams the progress, and finally the name with its digest."""
    image, namespace = call.request.image_ref, call.request.containerd.namespace
    _validate_reference(image)
    if namespace == common_pb2.NS_UNKNOWN:
        raise GRPCError(Status.INVALID_ARGUMENT, "unsupported containerd namespace")
    if call.request.containerd.driver == common_pb2.CONTAINERD:  # Talos's own containerd, whose store is in memory
        await _fetch(call.session, image, retries=releases.minor(call.session.entry.version) < releases.SINGLE_PULL)
        yield image_pb2.ImageServicePullResponse(name=image)
        return
    if await _fetch_if_absent(call.session, namespace, image):  # a failed pull sends no progress, as recorded
        yield _progress(image, 0)
        yield _progress(image, _SIZE)
    yield image_pb2.ImageServicePullResponse(name=_store(call.session, namespace, image))


async def _images(call: Call) -> AsyncIterator[image_pb2.ImageServiceListResponse]:
    requested = call.request.containerd.namespace
    for namespace, image in sorted(call.session.machine.images):
        if namespace == requested:
            yield image_pb2.ImageServiceListResponse(name=image)


async def _image_list(call: Call) -> AsyncIterator[machine_pb2.ImageListResponse]:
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


async def _legacy_upgrade(call: Call) -> machine_pb2.UpgradeResponse:
    """Pull the image, check etcd quorum and start the upgrade. With ``stage``, the next boot installs it.

    The caller is not notified if the installer fails or if another sequence is already running.
    """
    session, request = call.session, call.request
    if not session.machine.disk.installed:
        raise GRPCError(Status.FAILED_PRECONDITION, "Talos is not installed")
    try:
        await _fetch(session, request.image)
    except GRPCError as error:
        reason = f"error validating installer image {request.image!r}: {error.message}"
        raise GRPCError(Status.UNKNOWN, reason) from error
    skip_etcd_check = request.force or (request.preserve and releases.minor(session.entry.version) >= releases.PRESERVE)
    if session.etcd and not skip_etcd_check:
        await _check_etcd(session, session.etcd)
    actor = str(uuid.uuid4())
    # Talos v1.13.9, v1alpha1_sequencer.go: the mode does not reach the second reboot of a staged upgrade.
    outcome = POWER_CYCLE if request.reboot_mode == machine_pb2.UpgradeRequest.POWERCYCLE else REBOOT
    if request.stage:
        session.machine.disk.staged = request.image
        session.sequences.start(STAGE_UPGRADE, actor, lambda: end_session(session, outcome, actor))
    else:
        session.sequences.start(UPGRADE, actor, lambda: _upgrade(session, request.image, outcome, actor))
    message = machine_pb2.Upgrade(ack="Upgrade request received", actor_id=actor)
    return machine_pb2.UpgradeResponse(messages=[message])


async def _upgrade(session: BootSession, image: str, outcome: str, actor: str) -> None:
    await session.enter_stage("upgrading")
    if not await drain.cordon(session):
        return await session.fail_sequence("the node was not cordoned within a minute", actor)
    await drain.drain(session)
    await session.stop_services()
    if code := await boot.install_upgrade(session, image, lambda _: None):
        return await session.fail_sequence(f"the installer ended with exit code {code}", actor)
    return session.end(outcome, actor)


async def _check_etcd(session: BootSession, etcd: Etcd) -> None:
    """Check etcd under a cluster-wide lock. The lock covers only the check, so two nodes can still upgrade at once."""
    try:
        lease = str((await etcd.local().call("/v3/lease/grant", {"TTL": str(_LEASE)}))["ID"])
        try:
            holder = await etcd.local().claim(_LOCK, session.boot_id, lease)
            if holder != session.boot_id:
                raise EtcdError("failed to acquire upgrade mutex: mutex: Locked by another session")
            await _check_members(etcd)
        finally:
            await etcd.local().call("/v3/lease/revoke", {"ID": lease})
    except EtcdError as error:
        raise GRPCError(Status.UNKNOWN, f"{_INVALID}{error}") from error


async def _check_members(etcd: Etcd) -> None:
    members = await etcd.cluster().members()
    if len(members) == 2:
        raise EtcdError("etcd member count(2) is insufficient to maintain quorum if upgrade commences")
    for member in members:
        if not member.name:
            raise EtcdError(f"etcd member {member.id:016x} is not started, all members must be running to upgrade")
        hosts = [urlsplit(url).hostname or "" for url in member.client_urls]
        if not await etcd.at(hosts).healthy():
            raise EtcdError(f"etcd member {member.id:016x} is not healthy; all members must be healthy to upgrade")


async def upgrade(call: Call) -> AsyncIterator[lifecycle_pb2.LifecycleServiceUpgradeResponse]:
    """Run an installer image that was pulled earlier. The last message has its exit code, and the status is OK.

    The installer finishes even if the caller disconnects, and only one runs at a time. etcd is not checked.
    """
    session, image = call.session, call.request.source.image_name
    if session.upgrading.locked():
        raise GRPCError(Status.FAILED_PRECONDITION, "another installation/upgrade is already in progress")
    if not session.machine.disk.installed:
        raise GRPCError(Status.FAILED_PRECONDITION, "machine is not installed")
    if not image:
        raise GRPCError(Status.INVALID_ARGUMENT, "installer image name is required")
    if (call.request.containerd.namespace, image) not in session.machine.images:
        # Talos v1.13.9, internal/app/lifecycle/container.go: the installation never pulls.
        reason = f'installer image "{image}" not found in containerd store: image "{image}": not found'
        raise GRPCError(Status.INTERNAL, f"upgrade failed: {reason}")
    updates: asyncio.Queue[Progress] = asyncio.Queue()
    session.spawn(_install(session, image, updates))
    while True:
        progress = await updates.get()
        yield lifecycle_pb2.LifecycleServiceUpgradeResponse(progress=progress)
        if progress.WhichOneof("response") == "exit_code":
            return


async def _install(session: BootSession, image: str, updates: asyncio.Queue[Progress]) -> None:
    def log(text: str) -> None:
        for start in range(0, len(text) + 1, _CHUNK):
            updates.put_nowait(Progress(message=f"{text}\n"[start : start + _CHUNK]))

    async with session.upgrading:
        code = await boot.install_upgrade(session, image, log, with_lifecycle_service=True)
        updates.put_nowait(Progress(exit_code=code))


HANDLERS: Mapping[str, RpcHandler] = {
    "/machine.MachineService/ImageList": _image_list,
    "/machine.MachineService/ImagePull": _image_pull,
    "/machine.ImageService/Pull": _pull,
    "/machine.ImageService/List": _images,
    "/machine.MachineService/Upgrade": _legacy_upgrade,
    "/machine.LifecycleService/Upgrade": upgrade,
}
