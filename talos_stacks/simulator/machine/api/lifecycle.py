"""The RPCs that bootstrap, reboot, reset and wipe a machine, and the one that returns an admin kubeconfig."""

import gzip
import tarfile
import uuid
from collections.abc import AsyncIterator, Mapping
from datetime import UTC, datetime, timedelta
from functools import cache

from cryptography.hazmat.primitives.asymmetric import ec
from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import machine_pb2, storage_pb2
from talos_stacks.clients.talos.gen.common_pb2 import Data
from talos_stacks.clients.talos.gen.resources_pb2 import VolumeStatusSpec
from talos_stacks.machinery import KeyPair, kubeconfig_of
from talos_stacks.machinery.pki import CLIENT_AUTH, issue_certificate, subject_name
from talos_stacks.simulator.journal import Erasure, JournalEvent
from talos_stacks.simulator.machine import drain, releases
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.apid import ADMIN
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.context import is_synchronized
from talos_stacks.simulator.machine.etcd_client import EtcdError
from talos_stacks.simulator.machine.pki import CertificateAuthority
from talos_stacks.simulator.machine.sequences import POWER_CYCLE, REBOOT, RESET, SHUTDOWN
from talos_stacks.simulator.machine.settings import Settings

_PATH = "/machine.MachineService"

_LIFETIME = timedelta(days=365)


def require_control_plane(call: Call, name: str) -> None:
    """Reject the call with Talos's error unless the machine is a configured control plane node."""
    if not (call.session.configured and call.session.settings.is_control_plane):
        raise GRPCError(Status.UNIMPLEMENTED, f"{name} is only available on control plane nodes")


async def _bootstrap(call: Call) -> machine_pb2.BootstrapResponse:
    """Start the first etcd member. Allowed once, on a control plane node whose etcd is waiting and has no data."""
    session = call.session
    if not session.cri:
        raise GRPCError(Status.FAILED_PRECONDITION, "bootstrap is not available yet")
    if not session.settings.is_control_plane and releases.minor(session.entry.version) < releases.UNIFORM_WORKER_ERRORS:
        raise GRPCError(Status.FAILED_PRECONDITION, "bootstrap can only be performed on a control plane node")
    require_control_plane(call, "bootstrap")
    if not is_synchronized(session):
        raise GRPCError(Status.FAILED_PRECONDITION, "time is not in sync yet")
    if session.etcd and session.etcd.not_ready:
        raise GRPCError(Status.FAILED_PRECONDITION, session.etcd.not_ready)
    if session.etcd is None or session.etcd.is_member:
        raise GRPCError(Status.ALREADY_EXISTS, "etcd data directory is not empty")
    request = call.request
    session.etcd.bootstrap(recover=request.recover_etcd, skip_hash_check=request.recover_skip_hash_check)
    return machine_pb2.BootstrapResponse(messages=[machine_pb2.Bootstrap()])


async def reboot(call: Call) -> machine_pb2.RebootResponse:
    """Reboot, with kexec unless the request asks for a power cycle."""
    outcome = POWER_CYCLE if call.request.mode == machine_pb2.RebootRequest.POWERCYCLE else REBOOT
    actor = str(uuid.uuid4())
    call.session.sequences.start(REBOOT, actor, lambda: end_session(call.session, outcome, actor))
    return machine_pb2.RebootResponse(messages=[machine_pb2.Reboot(actor_id=actor)])


async def _shutdown(call: Call) -> machine_pb2.ShutdownResponse:
    actor = str(uuid.uuid4())
    call.session.sequences.start(SHUTDOWN, actor, lambda: end_session(call.session, SHUTDOWN, actor))
    return machine_pb2.ShutdownResponse(messages=[machine_pb2.Shutdown(actor_id=actor)])


async def end_session(session: BootSession, outcome: str, actor: str) -> None:
    """Run a sequence that only reboots or shuts down."""
    session.end(outcome, actor)


async def _rollback(call: Call) -> machine_pb2.RollbackResponse:
    """Reboot into the other boot entry, in any stage, and leave the upgrade tag in META.

    Source: Rollback in v1alpha1_server.go and revert in sdboot.go, which are the same from Talos 1.10 to 1.14.
    """
    previous = call.session.machine.disk.roll_back()
    if previous is None:
        raise GRPCError(Status.UNKNOWN, "previous UKI not found")
    call.session.record(JournalEvent.TURNED_BACK, to=previous.version)
    actor = str(uuid.uuid4())
    call.session.sequences.start(REBOOT, actor, lambda: end_session(call.session, REBOOT, actor), takes_over=True)
    return machine_pb2.RollbackResponse(messages=[machine_pb2.Rollback()])


async def kubeconfig(call: Call) -> AsyncIterator[Data]:
    """Issue a client certificate and pack the file in a tar without padding and end blocks, as Talos does.

    Source: ``Kubeconfig`` in Talos's v1alpha1_server.go, and the recording kubeconfig-archive.json.
    """
    require_control_plane(call, "kubeconfig")
    text = admin_kubeconfig(call.session.settings).encode()
    entry = tarfile.TarInfo("kubeconfig")
    entry.size, entry.mode = len(text), 0o600
    yield Data(bytes=gzip.compress(entry.tobuf(tarfile.USTAR_FORMAT) + text))


def admin_kubeconfig(settings: Settings) -> str:
    """Return an admin kubeconfig that trusts every accepted CA.

    Source: ``GenerateAdmin`` in Talos's pkg/kubeconfig/generate.go.
    """
    trusted = settings.accepted_kubernetes_cas.decode()
    return kubeconfig_of(
        settings.cluster_name, settings.endpoint_url, trusted, _admin_certificate(settings.kubernetes_ca)
    )


@cache
def _admin_certificate(authority: CertificateAuthority) -> KeyPair:
    """Issue one admin certificate per CA. Its key is always ECDSA, because generating an RSA key takes seconds."""
    pair = KeyPair(authority.crt.decode(), authority.key.decode())
    key = ec.generate_private_key(ec.SECP256R1())
    return issue_certificate(
        pair, key, subject_name("system:masters", "admin"), [CLIENT_AUTH], now=datetime.now(UTC), lifetime=_LIFETIME
    )


async def reset(call: Call) -> machine_pb2.ResetResponse:
    """Start a reset of the whole disk or of single partitions, followed by a reboot or shutdown.

    A graceful reset leaves etcd first. If that fails, the machine reboots unchanged and the caller gets no error.
    """
    request, actor = call.request, str(uuid.uuid4())
    labels = frozenset(spec.label for spec in request.system_partitions_to_wipe if spec.wipe)
    _check_user_disks(call.session, request)
    _check_labels(call.session, labels)
    call.session.sequences.start(RESET, actor, lambda: _reset(call.session, request, labels, actor))
    return machine_pb2.ResetResponse(messages=[machine_pb2.Reset(actor_id=actor)])


async def _reset(session: BootSession, request: machine_pb2.ResetRequest, labels: frozenset[str], actor: str) -> None:
    machine = session.machine
    await session.enter_stage("resetting")
    machine.record(JournalEvent.RESET, graceful=request.graceful, reboot=request.reboot, labels=sorted(labels))
    if request.graceful and await drain.cordon(session):
        await drain.drain(session)
    await session.stop_pods()
    if request.graceful and session.etcd and session.etcd.can_leave:
        try:
            await session.etcd.leave()
        except EtcdError as error:
            return await session.fail_sequence(f"failed to leave cluster: {error}", actor)
    session.simulation.discovery.remove(machine.hardware.uuid)
    await session.stop_services()
    machine.record_erasure(Erasure.RESET, _erased_disks(session, request, labels), labels)
    if labels:
        _wipe(session, labels)
    elif request.mode != machine_pb2.ResetRequest.USER_DISKS:
        machine.wipe()
    machine.partitions.wipe_disks(request.user_disks_to_wipe)
    # Talos v1.13.9, v1alpha1_sequencer.go: only a reset of single partitions uses kexec, and it has no mode.
    reboot = REBOOT if labels else POWER_CYCLE
    return session.end(reboot if request.reboot else SHUTDOWN, actor)


def _erased_disks(session: BootSession, request: machine_pb2.ResetRequest, labels: frozenset[str]) -> set[str]:
    machine = session.machine
    disks = set(request.user_disks_to_wipe)
    if labels:
        disks |= {partition.disk for partition in machine.partitions if partition.label in labels}
    elif request.mode != machine_pb2.ResetRequest.USER_DISKS:
        disks |= machine.system_disks
    return disks


def _check_user_disks(session: BootSession, request: machine_pb2.ResetRequest) -> None:
    """Source: Reset in v1alpha1_server.go of Talos v1.13.9."""
    if request.user_disks_to_wipe and request.mode == machine_pb2.ResetRequest.SYSTEM_DISK:
        reason = "reset failed: invalid input, wipe mode SYSTEM_DISK doesn't support UserDisksToWipe parameter"
        raise GRPCError(Status.UNKNOWN, reason)
    problems = {disk.name: "is readonly" if disk.readonly else "" for disk in session.hardware.block_devices}
    problems[session.machine.partitions.system_disk] = "is the system disk"
    for path in request.user_disks_to_wipe:
        if problem := problems.get(path, "wasn't found"):
            raise GRPCError(Status.UNKNOWN, f"reset user disk failed: device {path} {problem}")


def _check_labels(session: BootSession, labels: frozenset[str]) -> None:
    """Source: Reset in v1alpha1_server.go of Talos v1.13.9 and v1.14.0-rc.1."""
    statuses = session.volumes.statuses
    for label in sorted(labels):
        if label not in statuses:
            reason = f"resource VolumeStatuses.block.talos.dev(runtime/{label}@undefined) doesn't exist"
            raise GRPCError(Status.UNKNOWN, f'failed to get volume status with label "{label}": {reason}')
        if statuses[label].location:
            continue
        if releases.minor(session.entry.version) < releases.VOLUMES or statuses[label].phase != VolumeStatusSpec.READY:
            raise GRPCError(Status.UNKNOWN, f'failed to reset: volume "{label}" is not located')
        if "EPHEMERAL" not in labels:
            raise GRPCError(Status.UNKNOWN, f'volume "{label}" is a directory on EPHEMERAL: wipe that with it')


def _wipe(session: BootSession, labels: frozenset[str]) -> None:
    machine, disk = session.machine, session.machine.disk
    if "STATE" in labels:
        disk.configuration = None
    if "META" in labels:
        disk.staged, disk.unproven = "", False
    if "EPHEMERAL" in labels:
        machine.wipe_ephemeral()
    if "ETCD" in labels or ("EPHEMERAL" in labels and not machine.partitions.find("ETCD")):
        machine.wipe_etcd()
    machine.partitions.drop(labels - {"META"})


async def _wipe_block_devices(call: Call) -> storage_pb2.BlockDeviceWipeResponse:
    """Wipe whole disks. Until its next boot, Talos keeps the volumes that it has found."""
    session, machine = call.session, call.session.machine
    if session.configured and ADMIN not in call.roles:
        raise GRPCError(Status.PERMISSION_DENIED, "not authorized")
    if not session.configured and releases.minor(session.entry.version) < releases.MAINTENANCE_WIPE:
        raise GRPCError(Status.UNIMPLEMENTED, "API is not implemented in maintenance mode")
    paths = [_validate_wipe(session, device) for device in call.request.devices]
    machine.record_erasure(Erasure.WIPE, paths)
    if machine.partitions.system_disk in paths:
        machine.wipe(paths)
    else:
        machine.partitions.wipe_disks(paths)
    return storage_pb2.BlockDeviceWipeResponse(messages=[storage_pb2.BlockDeviceWipe()])


def _validate_wipe(session: BootSession, request: storage_pb2.BlockDeviceWipeDescriptor) -> str:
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


HANDLERS: Mapping[str, RpcHandler] = {
    f"{_PATH}/Kubeconfig": kubeconfig,
    f"{_PATH}/Bootstrap": _bootstrap,
    f"{_PATH}/Reboot": reboot,
    f"{_PATH}/Shutdown": _shutdown,
    f"{_PATH}/Rollback": _rollback,
    f"{_PATH}/Reset": reset,
    "/storage.StorageService/BlockDeviceWipe": _wipe_block_devices,
}
