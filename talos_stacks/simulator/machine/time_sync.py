"""The protocol with which a machine synchronizes its clock, and whether that has worked."""

from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.documents import section


def time_protocol(session: BootContext) -> str:
    """Return NTP or NTS, or "" if time sync is disabled (timeserver_config.go in Talos's network controllers)."""
    field = section(session.settings.machine.get("time"))
    document = session.settings.document("TimeSyncConfig")
    ntp = section(document.get("ntp"))
    if field.get("disabled") or document.get("enabled") is False:
        return ""
    if field.get("servers") or ntp.get("servers") or document.get("ptp"):
        return "NTS" if ntp.get("useNTS") else "NTP"
    return "NTS" if releases.minor(session.entry.version) >= releases.SECURE_TIME else "NTP"


def time_servers(session: BootContext) -> list[str]:
    """Return the servers of the config, or Talos's default. The lab's DHCP names none."""
    field = section(session.settings.machine.get("time"))
    ntp = section(session.settings.document("TimeSyncConfig").get("ntp"))
    return list(field.get("servers") or ntp.get("servers") or ["time.cloudflare.com"])


def is_synchronized(session: BootContext) -> bool:
    """Return whether the clock is synchronized. NTS does not fall back to NTP (internal/pkg/ntp in Talos)."""
    is_blocked = session.fault("nts-blocked") and time_protocol(session) == "NTS"
    return not is_blocked and not session.fault("clock-skew")
