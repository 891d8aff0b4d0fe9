"""What one machine says of itself, in one go, for people who look at a cluster."""

import contextlib
from dataclasses import dataclass, field, replace
from datetime import datetime

from cryptography import x509

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.conditions import in_maintenance
from talos_stacks.clients.talos.errors import Code, TalosError
from talos_stacks.clients.talos.models import MachineStatus, Stage
from talos_stacks.clients.talos.pool import Fleet, Machine

_ACTIVE, _PERSISTENT = "v1alpha1", "persistent"


@dataclass(frozen=True)
class Report:
    """Everything is None where the machine does not say it; ``unknown`` tells why nothing at all is known.

    ``active`` is the configuration in force, ``persistent`` the one on its disk: what is staged is there alone.
    ``certificate_until`` is the end of the certificate of its API, which it renews by itself.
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


async def of(fleet: Fleet, machine: Machine) -> Report:
    """Ask one machine. Raises CredentialsError."""
    client = await fleet.client(machine)
    try:
        version = (await client.version()).tag
    except TalosError as error:
        if error.code is Code.UNAUTHENTICATED and await in_maintenance(fleet, machine):
            return Report("it is in maintenance mode, without a configuration", maintenance=True)
        return Report(error.message)
    found = Report(version=version, certificate_until=_end(client.certificate))
    with contextlib.suppress(TalosError):
        status = await client.machine_status()
        found = replace(found, status=status)
        # The time is among what a running machine needs to be ready.
        time = (status.stage is Stage.RUNNING and status.ready) or await client.time_synchronised()
        found = replace(found, schematic=await client.schematic(), time=time)
    return await _configured(found, client)


async def _configured(found: Report, client: Client) -> Report:
    """Add the configurations, which only an os:admin may read."""
    try:
        texts = await client.machine_configurations()
    except TalosError:
        return found
    return replace(found, active=texts.get(_ACTIVE), persistent=texts.get(_PERSISTENT, texts.get(_ACTIVE)))


def _end(certificate: bytes | None) -> datetime | None:
    return x509.load_der_x509_certificate(certificate).not_valid_after_utc if certificate else None
