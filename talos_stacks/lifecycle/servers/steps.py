"""Decide what to do with the server of a new node, and whether it is the machine at that address. Makes no calls."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, auto
from uuid import UUID

_PLACEHOLDER_SERIAL = re.compile(
    r"(.)\1*|0?123456789\d*|n/?a|none|unknown|empty|default string|to be filled.*|not (specified|available|applicable)"
    r"|(system|chassis) serial number|sku",
    re.IGNORECASE,
)
_PLACEHOLDER_UUID = re.compile(r"(.)\1*|03000200040005000006000700080009|00020003000400050006000700080009")


class Answer(Enum):
    """What responds at the node's address."""

    CONFIGURED = auto()
    """Talos, with a config of this cluster."""
    MAINTENANCE = auto()
    NOTHING = auto()
    """Nothing does, or something that is not a node of this cluster."""


class BootStep(Enum):
    """What to do with a server at whose address nothing responds."""

    BOOT = auto()
    POWER_CYCLE = auto()
    WAIT = auto()
    """An interrupted update has already booted it."""
    REJECT = auto()


@dataclass(frozen=True)
class SilentServer:
    """The power state, whether the node's ISO is inserted, and whether the user allows a power cycle."""

    is_off: bool
    has_iso: bool
    is_confirmed: bool


def next_step(server: SilentServer) -> BootStep:
    """Return the step. A server that is on may run anything, so only the user can allow cutting its power."""
    if server.is_off:
        return BootStep.BOOT
    if server.is_confirmed:
        return BootStep.POWER_CYCLE
    return BootStep.WAIT if server.has_iso else BootStep.REJECT


def identifiers(uuid: str | None, serials: Iterable[str | None]) -> set[str]:
    """Return the values that identify a machine, without those that firmware has when its maker set none.

    Firmware and BMCs disagree on the byte order of a UUID's first three fields, so both orders are included.
    """
    found = {f"serial {it.casefold()}" for it in serials if it and not _PLACEHOLDER_SERIAL.fullmatch(it)}
    try:
        parsed = UUID(uuid or "")
    except ValueError:
        return found
    return found if _PLACEHOLDER_UUID.fullmatch(parsed.hex) else found | {parsed.bytes.hex(), parsed.bytes_le.hex()}
