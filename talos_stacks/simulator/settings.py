"""Read the LAB_* environment variables. An unknown value is an error, so that a typo never selects the default."""

import contextlib
import errno
import math
import os
from pathlib import Path

from talos_stacks.project import find_project
from talos_stacks.simulator.errors import LabError

HOME = "LAB_HOME"
"""The variable that overrides the folder for all labs."""
SPEED = 20.0
"""The default for LAB_SPEED, in simulated seconds per real second."""
STORAGE_SYSTEMS = ("rook-ceph", "longhorn", "cloudnative-pg")
"""The replicated systems that a lab can simulate, by the names of their health check presets."""
_SWITCHES = {
    "LAB_PLUGINS": ("real", "use the fake Talos provider"),
    "LAB_NETWORK": ("loopback", "use an isolated network where possible"),
    "LAB_KUBERNETES": ("real", "use the mini API server"),
    "LAB_IMPORT": ("yes", "generate machine secrets"),
    "LAB_RECOVER": ("yes", "start with an empty etcd"),
    "LAB_HEALTH_CHECKS": ("all", "rehearse only the health checks that the lab simulates"),
    "LAB_HOOKS": ("run", "skip the commands in rollout.hooks"),
    "LAB_LONGHORN_DISKS": ("repair", "add an erased disk to Longhorn yourself"),
    "LAB_REMOTE": ("yes", "run commands in the nodes' network"),
    "LAB_WIRING": ("any", "lose a node whose VLAN, gateway or admitted networks change"),
}
"""Each on/off variable, with the value that enables it and the behavior when it is unset."""


def is_enabled(variable: str) -> bool:
    """Return whether an on/off variable is enabled. Raises LabError for an unknown value."""
    value, default = _SWITCHES[variable]
    text = os.environ.get(variable)
    if text not in (None, "", value):
        raise LabError(f"{variable} is {text!r}; set it to {value!r}, or unset it to {default}")
    return text == value


def speed() -> float:
    """Return the simulated seconds per real second. Raises LabError for an invalid LAB_SPEED."""
    text = os.environ.get("LAB_SPEED") or str(SPEED)
    with contextlib.suppress(ValueError):
        number = float(text)
        if 0 < number < math.inf:
            return number
    raise LabError(f"LAB_SPEED is {text!r}; it must be a positive number of simulated seconds per real second")


def storage_systems() -> frozenset[str] | None:
    """Return the systems that LAB_STORAGE names, or None if it is unset. Raises LabError for an unknown one."""
    return parse_storage_systems(os.environ.get("LAB_STORAGE", ""))


def parse_storage_systems(text: str) -> frozenset[str] | None:
    """Parse a value of LAB_STORAGE. Raises LabError."""
    if not text:
        return None
    systems = frozenset(() if text == "none" else text.split(","))
    if not systems.issubset(STORAGE_SYSTEMS):
        raise LabError(
            f"LAB_STORAGE is {text!r}; set it to none or to any of {','.join(STORAGE_SYSTEMS)}, or unset it to simulate"
            " the presets in rollout.healthChecks"
        )
    return systems


def home(project: Path | None = None) -> Path:
    """Return the folder that contains all labs of a project. Raises LabError for an unusable LAB_HOME."""
    text = os.environ.get(HOME) or str((project or find_project() or Path.cwd()) / ".lab")
    try:
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            Path(text).stat()  # Neither `resolve` nor `exists` raises for a loop or a long name.
        folder = Path(text).resolve()
        ancestor = next(path for path in (folder, *folder.parents) if path.exists())
        reason = "" if ancestor.is_dir() else f"{ancestor} is a file"
    except OSError as error:
        reason = "it is a symlink loop" if error.errno == errno.ELOOP else str(error.strerror)
    if not reason and os.pathsep in text:
        reason = f"a folder on PATH cannot contain {os.pathsep!r}"
    if reason:
        raise LabError(f"{HOME} is {text!r}: {reason}; set it to a folder, or unset it to use .lab/ in the project")
    return folder


def check() -> None:
    """Raise LabError for the first variable that has an invalid value."""
    for variable in _SWITCHES:
        is_enabled(variable)
    speed()
    storage_systems()
