"""The differences between BMCs that sushy leaves to its caller.

Source: Ironic, redfish/boot.py, redfish/management.py, redfish/power.py and drac/boot.py in drivers/modules.
"""

from http import HTTPStatus
from typing import Any

import sushy
from sushy import exceptions

_STANDARD_IDRAC = ("6", "7")
"""The major firmware versions on which the boot source Cd is the virtual drive. iDRAC 10 starts again at 1."""


def _is_made_by(system: Any, vendor: str) -> bool:
    return vendor in (system.manufacturer or "").lower().split()


def network_drives(system: Any, drives: list[Any]) -> list[Any]:
    """Return the drives that can hold a URL. Lenovo's others belong to the console and to uploaded files."""
    external = [drive for drive in drives if drive.identity.startswith("EXT")]
    return external if external and _is_made_by(system, "lenovo") else drives


def bootable_drives(system: Any, drives: list[Any]) -> list[Any]:
    """Return the drives to try, in order. A second drive of an iDRAC accepts an image, but may not boot it."""
    first = [drive for drive in drives if drive.identity == "1"]
    return first if first and _is_made_by(system, "dell") else drives


def nonstandard_idrac(system: Any) -> Any:
    """Return the manager of a Dell server that boots its virtual CD only through Dell's own action, or None."""
    for manager in system.managers if _is_made_by(system, "dell") else ():
        major = (manager.firmware_version or "").partition(".")[0]
        if manager.manager_type in (sushy.ManagerType.BMC, None) and major not in _STANDARD_IDRAC:
            return manager
    return None


def needs_full_override(system: Any) -> bool:
    """Return whether a boot override must repeat the unchanged values. Supermicro may fall back to legacy BIOS."""
    return any(_is_made_by(system, vendor) for vendor in ("supermicro", "ami", "megatrends", "asrockrack"))


def retries_for(error: Any) -> int:
    """Return how often to repeat a failed request, at intervals of three seconds."""
    is_in_self_test = "UnableToModifyDuringSystemPOST" in str(error)  # iLO
    is_settling = error.status_code == HTTPStatus.CONFLICT and "ActionParameterValueConflict" in str(error)  # iDRAC 10
    if is_in_self_test or is_settling:
        return 20
    return 5 if isinstance(error, exceptions.ServerSideError) else 0  # an iDRAC may still be ejecting


def may_be_wrong_drive(error: Any) -> bool:
    """Return whether another drive may accept the image. Cisco and OpenBMC reserve some for their console."""
    return error.status_code in (HTTPStatus.BAD_REQUEST, HTTPStatus.METHOD_NOT_ALLOWED)
