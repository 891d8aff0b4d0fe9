"""The BlockDeviceWipe RPC. Source: Talos v1.13.9, internal/app/storaged/server.go."""

from collections.abc import Mapping

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import storage_pb2
from talos_stacks.simulator.journal import Erasure
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.apid.roles import ADMIN
from talos_stacks.simulator.machine.boot_session import BootSession


async def wipe_block_devices(call: Call) -> storage_pb2.BlockDeviceWipeResponse:
    """Wipe whole disks. Until its next boot, Talos keeps the volumes that it has found."""
    session, machine = call.session, call.session.machine
    if session.configured and ADMIN not in call.roles:
        raise GRPCError(Status.PERMISSION_DENIED, "not authorized")
    if not session.configured and releases.minor(session.entry.version) < releases.MAINTENANCE_WIPE:
        raise GRPCError(Status.UNIMPLEMENTED, "API is not implemented in maintenance mode")
    paths = [_validate(session, device) for device in call.request.devices]
    machine.record_erasure(Erasure.WIPE, paths)
    if machine.partitions.system_disk in paths:
        machine.wipe(paths)
    else:
        machine.partitions.wipe_disks(paths)
    return storage_pb2.BlockDeviceWipeResponse(messages=[storage_pb2.BlockDeviceWipe()])


def _validate(session: BootSession, request: storage_pb2.BlockDeviceWipeDescriptor) -> str:
    """Return the path of a disk that can be wiped."""
    path, subject = f"/dev/{request.device}", f'blockdevice "{request.device}"'
    disk = next((disk for disk in session.hardware.block_devices if disk.name == path), None)
    if not disk and any(partition.path == path for partition in session.machine.partitions):
        raise GRPCError(Status.UNIMPLEMENTED, "wiping a partition is not simulated")
    if not disk:
        raise GRPCError(Status.NOT_FOUND, f"{subject} not found")
    if disk.readonly or disk.cdrom:
        raise GRPCError(Status.FAILED_PRECONDITION, f"{subject} is {'read-only' if disk.readonly else 'a CD-ROM'}")
    volumes = sorted(name for name, it in session.volumes.statuses.items() if path in (it.location, it.parent_location))
    if volumes and not request.skip_volume_check:
        raise GRPCError(Status.FAILED_PRECONDITION, f'{subject} is in use by volume "{volumes[0]}"')
    if volumes and session.configured:  # older versions wipe a mounted disk, with results that are not simulated
        raise GRPCError(Status.FAILED_PRECONDITION, f'block device "{request.device}" is mounted or in use')
    return path


WIPE: Mapping[str, RpcHandler] = {"/storage.StorageService/BlockDeviceWipe": wipe_block_devices}
