"""The Bootstrap, Reboot, Shutdown and Rollback RPCs."""

import uuid
from collections.abc import Mapping

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import machine_pb2
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import releases, sequences
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.session_ends import POWER_CYCLE, REBOOT, SHUTDOWN
from talos_stacks.simulator.machine.time_sync import is_synchronized

_PATH = "/machine.MachineService"


def require_control_plane(call: Call, name: str) -> None:
    """Reject the call with Talos's error unless the machine is a configured control plane node."""
    if not (call.session.configured and call.session.settings.is_control_plane):
        raise GRPCError(Status.UNIMPLEMENTED, f"{name} is only available on control plane nodes")


async def bootstrap(call: Call) -> machine_pb2.BootstrapResponse:
    """Start the first etcd member. Allowed once, on a control plane node whose etcd is waiting and has no data."""
    session = call.session
    if not session.cri:
        raise GRPCError(Status.FAILED_PRECONDITION, "bootstrap is not available yet")
    if not session.settings.is_control_plane and releases.minor(session.entry.version) < releases.UNIFORM_WORKER_ERRORS:
        raise GRPCError(Status.FAILED_PRECONDITION, "bootstrap can only be performed on a control plane node")
    require_control_plane(call, "bootstrap")
    if not is_synchronized(session):
        raise GRPCError(Status.FAILED_PRECONDITION, "time is not in sync yet")
    if session.etcd is None or session.etcd.process.has_data or session.etcd.bootstrapping:
        raise GRPCError(Status.ALREADY_EXISTS, "etcd data directory is not empty")
    request = call.request
    session.etcd.bootstrap(recover=request.recover_etcd, skip_hash_check=request.recover_skip_hash_check)
    return machine_pb2.BootstrapResponse(messages=[machine_pb2.Bootstrap()])


async def reboot(call: Call) -> machine_pb2.RebootResponse:
    """Reboot, with kexec unless the request asks for a power cycle."""
    outcome = POWER_CYCLE if call.request.mode == machine_pb2.RebootRequest.POWERCYCLE else REBOOT
    actor = str(uuid.uuid4())
    call.session.sequences.start(sequences.REBOOT, actor, lambda: _end(call, outcome, actor))
    return machine_pb2.RebootResponse(messages=[machine_pb2.Reboot(actor_id=actor)])


async def shutdown(call: Call) -> machine_pb2.ShutdownResponse:
    """Shut down. The machine stays off until it is powered on."""
    actor = str(uuid.uuid4())
    call.session.sequences.start(sequences.SHUTDOWN, actor, lambda: _end(call, SHUTDOWN, actor))
    return machine_pb2.ShutdownResponse(messages=[machine_pb2.Shutdown(actor_id=actor)])


async def _end(call: Call, outcome: str, actor: str) -> None:
    call.session.end(outcome, actor)


async def rollback(call: Call) -> machine_pb2.RollbackResponse:
    """Reboot into the other boot entry, in any stage, and leave the upgrade tag in META.

    Source: Rollback in v1alpha1_server.go and revert in sdboot.go, which are the same from Talos 1.10 to 1.14.
    """
    previous = call.session.machine.disk.roll_back()
    if previous is None:
        raise GRPCError(Status.UNKNOWN, "previous UKI not found")
    call.session.record(JournalEvent.TURNED_BACK, to=previous.version)
    actor = str(uuid.uuid4())
    call.session.sequences.start(sequences.REBOOT, actor, lambda: _end(call, REBOOT, actor), takes_over=True)
    return machine_pb2.RollbackResponse(messages=[machine_pb2.Rollback()])


LIFECYCLE: Mapping[str, RpcHandler] = {
    f"{_PATH}/Bootstrap": bootstrap,
    f"{_PATH}/Reboot": reboot,
    f"{_PATH}/Shutdown": shutdown,
    f"{_PATH}/Rollback": rollback,
}
