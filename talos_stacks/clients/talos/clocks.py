"""The clocks of a machine and of this computer, for when a certificate is not valid or time is not synchronised."""

from datetime import UTC, datetime

from cryptography import x509

from talos_stacks.clients.talos import https
from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.errors import TalosError
from talos_stacks.clients.talos.pool import Fleet, Machine

_START_TIME = 19  # field 22 of /proc/PID/stat, counted from the one after the command
_TICKS = 100  # per second
CURE = "fix its time: its hardware clock must be about right and it must reach its time servers, see machine.time"


def told(machine: datetime | None) -> str:
    """Say what both clocks show; the machine's where it is known."""
    here = f"{_text(datetime.now(UTC))} here"
    return f"its clock says {_text(machine)}, and it is {here}" if machine else f"it is {here}"


async def of_machine(client: Client) -> datetime | None:
    """Return the machine's time, None when it does not tell: Linux keeps the moment of the boot and the time since."""
    try:
        booted, uptime = await _boot_time(client), await client.read("/proc/uptime")
        return datetime.fromtimestamp(booted + float(uptime.split()[0]), UTC)
    except (TalosError, ValueError, IndexError, OverflowError, OSError):
        return None


async def of_process(client: Client, pid: int) -> float:
    """Return when a process started, as Unix time on the machine's clock, up to a second early; raises TalosError."""
    fields = (await client.read(f"/proc/{pid}/stat")).rpartition(b")")[2].split()
    return await _boot_time(client) + int(fields[_START_TIME]) / _TICKS


async def _boot_time(client: Client) -> int:
    words = (await client.read("/proc/stat")).split()
    return int(words[words.index(b"btime") + 1])


async def of_certificate(fleet: Fleet, machine: Machine) -> str | None:
    """Say when a machine's certificate is valid if that is not now; it made it itself, by its own clock."""
    shown = await https.certificate(str(machine.address), fleet.ports.talos, within=fleet.call_timeout)
    certificate = x509.load_der_x509_certificate(shown) if shown else None
    now = datetime.now(UTC)
    if certificate and certificate.not_valid_before_utc > now:
        return f"it is valid from {_text(certificate.not_valid_before_utc)} on, and it is {_text(now)} here"
    if certificate and certificate.not_valid_after_utc < now:
        return f"it was valid until {_text(certificate.not_valid_after_utc)}, and it is {_text(now)} here"
    return None


def _text(time: datetime) -> str:
    return f"{time:%Y-%m-%d %H:%M:%S} UTC"
