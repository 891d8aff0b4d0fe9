"""Client for the simulator's control socket. A request and its response are one JSON line each.

Fake providers, tests and the command line use it. The socket path comes from ``at``, or else from LAB_SOCKET.
"""

import json
import os
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import Any

SOCKET_VARIABLE = "LAB_SOCKET"
TIMEOUT = 60.0
"""Seconds to wait for a response."""

type ActiveFaults = Mapping[str, Mapping[str, Any]]
"""The arguments of each active fault, by fault name."""


class ControlError(Exception):
    """The simulator rejected a request, or is not running."""


def call(request: str, *, at: Path | str | None = None, **arguments: Any) -> Any:
    """Send a request and return its result. Raises ControlError with the simulator's message."""
    path = str(at or os.environ.get(SOCKET_VARIABLE, ""))
    if not path:
        raise ControlError(f"{SOCKET_VARIABLE} is not set; run this command inside a lab")
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
            connection.settimeout(TIMEOUT)
            connection.connect(path)
            connection.sendall(json.dumps({"request": request, **arguments}).encode() + b"\n")
            with connection.makefile("rb") as reader:
                line = reader.readline()
    except OSError as error:
        reason = error.strerror or error
        hint = "start one with `talos-stacks rehearse --stack NAME`"
        raise ControlError(f"cannot connect to a lab at {path} ({reason}); {hint}") from error
    if not line:
        raise ControlError(f"the lab stopped during the {request} request")
    response = json.loads(line)
    if "error" in response:
        raise ControlError(str(response["error"]))
    return response["result"]


def list_machines(*, at: Path | str | None = None) -> list[dict[str, Any]]:
    """Return the description of every machine, in order of creation."""
    return list(call("machines", at=at))


def create_machine(hardware: Mapping[str, Any], *, at: Path | str | None = None) -> dict[str, Any]:
    """Create a machine and start booting it, unless it waits for its BMC. Return its description at once."""
    return dict(call("create", hardware=dict(hardware), at=at))


def delete_machine(name: str, *, at: Path | str | None = None) -> bool:
    """Delete the machine with this UUID, name or address, and return whether it existed."""
    return bool(call("delete", machine=name, at=at))


def set_power(name: str, state: str, *, at: Path | str | None = None) -> dict[str, Any]:
    """Power a machine ``on`` or ``off``, or ``cycle`` it without a shutdown."""
    return dict(call("power", machine=name, state=state, at=at))


def start_bmcs(*, at: Path | str | None = None) -> dict[str, str]:
    """Start the Redfish emulator, unless it runs. Return its url, fingerprint, username and password."""
    return dict(call("bmcs", at=at))


def join(name: str, *, at: Path | str | None = None) -> dict[str, Any]:
    """Reinstall a kubeadm machine and rejoin it with ``kubeadm join``."""
    return dict(call("join", machine=name, at=at))


def inject_fault(
    name: str, kind: str, arguments: Mapping[str, float] | None = None, *, at: Path | str | None = None
) -> tuple[str, ActiveFaults]:
    """Inject a fault. Return the machine's name and its active faults."""
    return _faults(call("fault", machine=name, fault=kind, arguments=dict(arguments or {}), at=at))


def clear_fault(name: str, kind: str | None = None, *, at: Path | str | None = None) -> tuple[str, ActiveFaults]:
    """Clear one fault, or all of them. Return the machine's name and its active faults."""
    return _faults(call("clear", machine=name, fault=kind, at=at))


def _faults(response: Mapping[str, Any]) -> tuple[str, ActiveFaults]:
    return str(response["name"]), response["faults"]


def status(*, at: Path | str | None = None) -> dict[str, Any]:
    """Return the machines, faults, invariant violations and the Image Factory's URL."""
    return dict(call("status", at=at))


def shutdown(*, at: Path | str | None = None) -> None:
    call("shutdown", at=at)
