"""Track the state of one machine through the journal, and the steps that an update took on it."""

import math
from collections import Counter, defaultdict
from dataclasses import dataclass, replace
from enum import StrEnum

from talos_stacks.simulator.journal import Entry

CREATED, CONFIGURED, DRAINED, REBOOTED = "created", "configured", "drained", "rebooted"
"""The steps that other modules look for."""
_STEPS = {
    "registered": CREATED,
    "etcd-bootstrap": "bootstrapped etcd",
    "etcd-restored": "restored etcd",
    "etcd-voting": "joined etcd",
    "etcd-left": "left etcd",
    "installed": "installed {version}",
    "reset": "reset",
    "deleted": "deleted",
}
PROBLEMS = {
    "configuration-refused": "config rejected",
    "pull-failed": "image pull failed",
    "install-failed": "installation failed",
    "installer-failed": "installer failed",
    "volume-failed": "volume {volume} failed",
    "drain-failed": "drain failed",
    "component-failed": "{component} failed",
    "fatal": "fatal error",
    "turned-back": "rolled back to {to}",
    "nothing-to-boot": "nothing to boot from",
    "defect": "simulator error",
}
"""The step of each event that shows a problem."""
_ENDS_DRAIN = frozenset({"installer-started", "reboot", "reset", "power-off", "deleted", "etcd-left"})
"""The events after which a cordoned Node counts as drained. A drain that fails is followed by none of them."""


class State(StrEnum):
    """What a machine is doing."""

    OFF = "off"
    BOOTING = "booting"
    MAINTENANCE = "maintenance"
    INSTALLING = "installing"
    JOINING = "joining"
    CORDONED = "cordoned"
    RESTARTING = "restarting"
    """Only its API server is restarting."""
    RUNNING = "running"


_PHASES = {
    "power-on": State.BOOTING,
    "reboot": State.BOOTING,
    "maintenance": State.MAINTENANCE,
    "install": State.INSTALLING,
    "running": State.JOINING,
    "kubelet-joined": State.RUNNING,
    "power-off": State.OFF,
    "nothing-to-boot": State.OFF,
    "deleted": State.OFF,
}


@dataclass(frozen=True)
class Software:
    """What a machine runs. A version is "" until the journal names it."""

    is_member: bool = False
    talos: str = ""
    kubelet: str = ""


class MachineHistory:
    """One machine's state, and what has happened to it since ``restart`` was last called."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.software = Software()
        self._phase = State.OFF
        self._is_cordoned = self._is_drained = self._is_upgrading = self._is_restarting = False
        self._has_run = False  # since the last installation or reset; the boots before that are not reboots
        self.restart()

    def restart(self) -> None:
        """Forget the steps so far, and keep the state."""
        self.before = self.software
        self.states = [(0.0, self.state)]
        self.steps: list[str] = []
        self.problems: list[str] = []
        self.reboots = 0
        self.has_left = self.has_new_image = False
        self._configured_at = self._busy_from = self._busy_until = math.inf
        self._is_rebooting = False

    @property
    def state(self) -> State:
        """The current state."""
        if self._phase is not State.RUNNING:
            return self._phase
        if self._is_upgrading:
            return State.INSTALLING
        if self._is_cordoned:
            return State.CORDONED
        return State.RESTARTING if self._is_restarting else State.RUNNING

    @property
    def is_busy(self) -> bool:
        """Whether the machine is in the middle of a change."""
        return self.state not in (State.RUNNING, State.OFF, State.MAINTENANCE) or (
            self.state is State.MAINTENANCE and self.software.is_member
        )

    @property
    def turn(self) -> tuple[float, float]:
        """When the machine was first out of service and when it was back, or else when it was first configured."""
        if self._busy_from == math.inf:
            return self._configured_at, self._configured_at
        return self._busy_from, self._busy_until

    def describe(self) -> str:
        """Return the steps as text. A repeated step is named once, with its count."""
        return ", ".join(step if count == 1 else f"{step} ({count}x)" for step, count in Counter(self.steps).items())

    def observe(self, entry: Entry) -> None:
        """Handle an entry about this machine."""
        event, at = entry["event"], float(entry["at"])
        self._track_cordon(event)
        self._track_power(event)
        self._track_services(entry)
        self._track_software(entry)
        if template := _STEPS.get(event):
            self.steps.append(template.format_map(defaultdict(str, entry)))
        elif template := PROBLEMS.get(event):
            self.problems.append(template.format_map(defaultdict(str, entry)))
            self.steps.append(self.problems[-1])
        self._phase = _PHASES.get(event, self._phase)
        if self.state is not self.states[-1][1]:
            self.states.append((at, self.state))
            if self.is_busy:
                self._busy_from = min(self._busy_from, at)
            elif self._busy_from <= at:
                self._busy_until = min(self._busy_until, at)

    def _track_cordon(self, event: str) -> None:
        if event in ("node-cordoned", "cordoned") and not self._is_cordoned:
            self._is_cordoned = True
            if self._phase is State.JOINING and self.steps[-1:] == [REBOOTED]:  # a kubelet can notice it this late
                self._is_drained = True
                self.steps.insert(-1, DRAINED)
        elif event in _ENDS_DRAIN and self._is_cordoned and not self._is_drained:
            self._is_drained = True
            self.steps.append(DRAINED)
        if event in ("node-uncordoned", "uncordoned", "wiped", "maintenance", "deleted"):
            self._is_cordoned = self._is_drained = False

    def _track_power(self, event: str) -> None:
        if event in ("reboot", "power-on") and self._has_run:
            self.reboots += 1
            self._is_rebooting = True
        elif event == "boot" and self._is_rebooting:
            self._is_rebooting = False
            self.steps.append(REBOOTED)
        elif event == "power-off" and self._phase is not State.OFF:
            self.steps.append("powered off")
        elif event in ("running", "wiped", "deleted"):
            self._has_run = event == "running"

    def _track_services(self, entry: Entry) -> None:
        match entry["event"]:
            case "configuration":
                self._configured_at = min(self._configured_at, float(entry["at"]))
                self.steps.append("config staged" if entry.get("mode") == "STAGED" else CONFIGURED)
            case "installer-started":
                self._is_upgrading = True
            case "installed" | "installer-failed":
                self._is_upgrading = False
            case "apiserver-restart":
                self._is_restarting = True
            case "apiserver-up" if self._is_restarting:
                self._is_restarting = False
                self.steps.append("API server restarted")
            case "reboot" | "power-off":
                self._is_upgrading = self._is_restarting = False
            case "kubelet-joined" if self._phase is not State.RUNNING:
                self.steps.append("joined Kubernetes")
            case "kubelet-joined":
                is_new = entry.get("version", "") != self.software.kubelet
                self.steps.append(f"kubelet {entry['version']}" if is_new else "kubelet restarted")

    def _track_software(self, entry: Entry) -> None:
        match entry["event"]:
            case "configuration" | "running":
                self.software = replace(self.software, is_member=True)
            case "kubelet-joined":
                self.software = replace(self.software, is_member=True, kubelet=entry.get("version", ""))
            case "boot":
                self.software = replace(self.software, talos=entry.get("version", ""))
            case "installed" if entry.get("beside"):
                self.has_new_image = True
            case "reset" | "deleted":
                self.software, self.has_left = replace(self.software, is_member=False), True
