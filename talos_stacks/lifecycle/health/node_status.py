"""Collect one node's status for the ``status`` command."""

import contextlib
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from cryptography import x509

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.errors import Code, TalosError
from talos_stacks.clients.talos.models import MachineStatus, Stage
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health.conditions import in_maintenance
from talos_stacks.lifecycle.health.installation import failed_installer_pull, unattended_installation
from talos_stacks.lifecycle.health.pulling import FailedPull, failed_pulls

_ACTIVE, _PERSISTENT = "v1alpha1", "persistent"


@dataclass(frozen=True)
class NodeReport:
    """The status of a node. A field is None if the node did not report it.

    Attributes:
        unknown: Why the node reported nothing at all.
        time: Whether its clock is synchronized.
        active: The machine config in effect.
        persistent: The machine config on disk, which differs from ``active`` if a change is staged.
        certificate_until: The expiry of the Talos API certificate, which the node renews by itself.
        installation: Why a configured node is not installed.
    """

    unknown: str = ""
    maintenance: bool = False
    version: str | None = None
    schematic: str | None = None
    status: MachineStatus | None = None
    time: bool | None = None
    active: str | None = field(default=None, repr=False)
    persistent: str | None = field(default=None, repr=False)
    certificate_until: datetime | None = None
    installation: str = ""
    failed_pulls: Sequence[FailedPull] = ()


async def query_node(client_pool: ClientPool, machine: Addressable) -> NodeReport:
    """Query one node. Raises CredentialsError."""
    client = await client_pool.client(machine)
    try:
        version = (await client.version()).tag
    except TalosError as error:
        if error.code is not Code.UNAUTHENTICATED:
            return NodeReport(error.message)
        if await in_maintenance(client_pool, machine):
            return await _query_maintenance_mode(await client_pool.anonymous(machine))
        # A certificate error does not name its cause, such as a wrong clock.
        return NodeReport("; ".join(filter(None, (error.message, error.hint))))
    report = NodeReport(version=version, certificate_until=_expiry(client.certificate))
    with contextlib.suppress(TalosError):
        status = await client.machine_status()
        report = replace(report, status=status)
        # A node that is running and ready has a synchronized clock, which saves a call.
        time = (status.stage is Stage.RUNNING and status.ready) or await client.time_synchronised()
        report = replace(report, schematic=await client.schematic(), time=time)
        if status.stage is not Stage.RUNNING and (unmet := await unattended_installation(client)):
            report = replace(report, installation=unmet.seen)
        if report.installation or status.stage is Stage.INSTALLING:
            report = replace(report, failed_pulls=list(filter(None, [await failed_installer_pull(client)])))
        elif not status.ready:
            report = replace(report, failed_pulls=await failed_pulls(client, await client.services()))
    return await _with_configs(report, client)


async def _query_maintenance_mode(client: Client) -> NodeReport:
    report = NodeReport("the node is in maintenance mode and has no machine config", maintenance=True)
    with contextlib.suppress(TalosError):
        report = replace(report, version=(await client.version()).tag, schematic=await client.schematic())
    return report


async def _with_configs(report: NodeReport, client: Client) -> NodeReport:
    """Add the machine configs, which only os:admin may read."""
    try:
        texts = await client.machine_configurations()
    except TalosError:
        return report
    return replace(report, active=texts.get(_ACTIVE), persistent=texts.get(_PERSISTENT, texts.get(_ACTIVE)))


def _expiry(certificate: bytes | None) -> datetime | None:
    return x509.load_der_x509_certificate(certificate).not_valid_after_utc if certificate else None
