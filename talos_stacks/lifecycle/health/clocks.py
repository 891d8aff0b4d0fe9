"""Compare a node's clock with the local one, to explain invalid certificates and time sync failures."""

from datetime import UTC, datetime

from cryptography import x509

from talos_stacks.clients.talos import Client, TalosError, https
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health.local_etcd import LocalEtcd

TIME_HINT = (
    "fix the node's time: the hardware clock must be roughly right, and the time servers reachable on UDP port 123;"
    " from Talos 1.14, the default one also needs NTS on TCP port 4460, so name NTP servers in network.timeServers if"
    " the network blocks NTS or redirects NTP"
)


async def is_waiting_for_clock(client: Client, etcd: LocalEtcd) -> bool:
    """Return whether Talos is known to hold etcd back, as it does until the clock is synchronized."""
    try:
        return etcd.is_waiting_for_boot and not await client.time_synchronised()
    except TalosError:
        return False


def describe_times(machine: datetime | None) -> str:
    local = f"local time is {_format(datetime.now(UTC))}"
    return f"node time is {_format(machine)}, {local}" if machine else local


async def node_time(client: Client) -> datetime | None:
    """Return the node's time, computed from its boot time and uptime; None if these cannot be read."""
    try:
        statistics = (await client.read("/proc/stat")).split()
        booted = int(statistics[statistics.index(b"btime") + 1])
        uptime = await client.read("/proc/uptime")
        return datetime.fromtimestamp(booted + float(uptime.split()[0]), UTC)
    except TalosError, ValueError, IndexError, OverflowError, OSError:
        return None


async def certificate_validity_problem(client_pool: ClientPool, machine: Addressable) -> str | None:
    """Describe the validity period of a node's certificate if it excludes now. The node issued it by its own clock."""
    der = await https.certificate(str(machine.address), client_pool.ports.talos, within=client_pool.call_timeout)
    certificate = x509.load_der_x509_certificate(der) if der else None
    now = datetime.now(UTC)
    if certificate and certificate.not_valid_before_utc > now:
        return f"the certificate is valid from {_format(certificate.not_valid_before_utc)}, {describe_times(None)}"
    if certificate and certificate.not_valid_after_utc < now:
        return f"the certificate expired at {_format(certificate.not_valid_after_utc)}, {describe_times(None)}"
    return None


def _format(time: datetime) -> str:
    return f"{time:%Y-%m-%d %H:%M:%S} UTC"
