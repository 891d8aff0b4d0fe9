"""LifecycleService, which installs a version next to the running one and leaves the reboot to the caller."""

import asyncio
from collections.abc import AsyncIterator, Mapping

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import lifecycle_pb2
from talos_stacks.simulator.machine import installer
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.boot_session import BootSession

Progress = lifecycle_pb2.LifecycleServiceInstallProgress
_CHUNK = 512  # bytes of output in one message, as in the recording installer-fails.json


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


async def _install(session: BootSession, image: str, updates: "asyncio.Queue[Progress]") -> None:
    def log(text: str) -> None:
        for start in range(0, len(text) + 1, _CHUNK):
            updates.put_nowait(Progress(message=f"{text}\n"[start : start + _CHUNK]))

    async with session.upgrading:
        code = await installer.run(session, image, log, with_lifecycle_service=True)
        updates.put_nowait(Progress(exit_code=code))


LIFECYCLE_SERVICE: Mapping[str, RpcHandler] = {"/machine.LifecycleService/Upgrade": upgrade}
