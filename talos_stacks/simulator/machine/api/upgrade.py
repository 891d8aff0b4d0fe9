"""The legacy Upgrade RPC. It returns once the image is pulled, then installs and reboots in the background."""

import uuid
from collections.abc import Mapping
from urllib.parse import urlsplit

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import machine_pb2
from talos_stacks.simulator.machine import drain, installer, releases
from talos_stacks.simulator.machine.api import images
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.etcd_client import EtcdError
from talos_stacks.simulator.machine.sequences import STAGE_UPGRADE, UPGRADE
from talos_stacks.simulator.machine.services.etcd import Etcd
from talos_stacks.simulator.machine.session_ends import POWER_CYCLE, REBOOT

_LOCK = "talos:v1:upgrade"
_LEASE = 60  # real seconds, because etcd runs in real time
_INVALID = "error validating etcd for upgrade: "


async def upgrade(call: Call) -> machine_pb2.UpgradeResponse:
    """Pull the image, check etcd quorum and start the upgrade. With ``stage``, the next boot installs it.

    The caller is not notified if the installer fails or if another sequence is already running.
    """
    session, request = call.session, call.request
    if not session.machine.disk.installed:
        raise GRPCError(Status.FAILED_PRECONDITION, "Talos is not installed")
    try:
        await images.fetch(session, request.image)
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
        session.sequences.start(STAGE_UPGRADE, actor, lambda: _reboot(session, outcome, actor))
    else:
        session.sequences.start(UPGRADE, actor, lambda: _upgrade(session, request.image, outcome, actor))
    message = machine_pb2.Upgrade(ack="Upgrade request received", actor_id=actor)
    return machine_pb2.UpgradeResponse(messages=[message])


async def _reboot(session: BootSession, outcome: str, actor: str) -> None:
    session.end(outcome, actor)


async def _upgrade(session: BootSession, image: str, outcome: str, actor: str) -> None:
    await session.enter_stage("upgrading")
    if not await drain.cordon(session):
        return await session.fail_sequence("the node was not cordoned within a minute", actor)
    await drain.drain(session)
    await session.stop_services()
    if code := await installer.run(session, image, lambda _: None):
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


UPGRADE_CALLS: Mapping[str, RpcHandler] = {"/machine.MachineService/Upgrade": upgrade}
