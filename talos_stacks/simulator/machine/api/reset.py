"""The Reset RPC: leave etcd, then wipe disks or single partitions."""

import uuid
from collections.abc import Mapping

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import machine_pb2
from talos_stacks.clients.talos.gen.resources_pb2 import VolumeStatusSpec
from talos_stacks.simulator.journal import Erasure, JournalEvent
from talos_stacks.simulator.machine import drain, releases, sequences
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.etcd_client import EtcdError
from talos_stacks.simulator.machine.session_ends import POWER_CYCLE, REBOOT, SHUTDOWN


async def reset(call: Call) -> machine_pb2.ResetResponse:
    """Start a reset of the whole disk or of single partitions, followed by a reboot or shutdown.

    A graceful reset leaves etcd first. If that fails, the machine reboots unchanged and the caller gets no error.
    """
    request, actor = call.request, str(uuid.uuid4())
    labels = frozenset(spec.label for spec in request.system_partitions_to_wipe if spec.wipe)
    _check_user_disks(call.session, request)
    _check_labels(call.session, labels)
    call.session.sequences.start(sequences.RESET, actor, lambda: _reset(call.session, request, labels, actor))
    return machine_pb2.ResetResponse(messages=[machine_pb2.Reset(actor_id=actor)])


async def _reset(session: BootSession, request: machine_pb2.ResetRequest, labels: frozenset[str], actor: str) -> None:
    machine = session.machine
    await session.enter_stage("resetting")
    machine.record(JournalEvent.RESET, graceful=request.graceful, reboot=request.reboot, labels=sorted(labels))
    if request.graceful and await drain.cordon(session):
        await drain.drain(session)
    await session.stop_pods()
    if request.graceful and session.etcd and session.etcd.process.alive:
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


RESET: Mapping[str, RpcHandler] = {"/machine.MachineService/Reset": reset}
