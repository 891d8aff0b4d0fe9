"""The maintenance service of Talos 1.10 to 1.12, which serves the API until a machine has a configuration.

It is a server of its own with few calls and no role check (Talos v1.12.11 internal/app/maintenance/server.go). From
1.13 on, the ordinary API serves maintenance mode and treats every client as os:reader.
"""

from grpclib import GRPCError, Status

from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.boot_session import BootSession

_OPEN_SERVICES = ("storage.StorageService", "cosi.resource.State")
_SIDEROLINK_ONLY = ("Version", "Upgrade", "Reset")


def has_maintenance_service(session: BootSession) -> bool:
    """Return whether the maintenance service serves the API, instead of the regular server."""
    return not session.configured and releases.minor(session.entry.version) < releases.ONE_API


def check_maintenance_call(path: str) -> None:
    """Raise UNIMPLEMENTED for a call that the maintenance service does not serve."""
    _, service, method = path.split("/")
    if service in _OPEN_SERVICES or method == "ApplyConfiguration":
        return
    if service != "machine.MachineService":
        raise GRPCError(Status.UNIMPLEMENTED, f"unknown service {service}")
    if method in _SIDEROLINK_ONLY:
        raise GRPCError(Status.UNIMPLEMENTED, "API is not implemented in maintenance mode")
    raise GRPCError(Status.UNIMPLEMENTED, f"method {method} not implemented")
