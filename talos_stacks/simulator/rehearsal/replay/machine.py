"""Track the state of one machine through the journal, and the steps that an update took on it."""

import math
from collections import Counter, defaultdict
from dataclasses import dataclass, replace
from enum import StrEnum

from talos_stacks.simulator.journal import Entry, JournalEvent

CREATED, CONFIGURED, DRAINED, REBOOTED = "created", "configured", "drained", "rebooted"
"""The steps that other modules look for."""
_STEPS: dict[str, str] = {
    JournalEvent.REGISTERED: CREATED,
    JournalEvent.ETCD_BOOTSTRAP: "bootstrapped etcd",
    JournalEvent.ETCD_RESTORED: "restored etcd",
    JournalEvent.ETCD_VOTING: "joined etcd",
    JournalEvent.ETCD_LEFT: "left etcd",
    JournalEvent.INSTALLED: "installed {version}",
    JournalEvent.MOVED: "moved to {address}",
    JournalEvent.RESET: "reset",
    JournalEvent.DELETED: "deleted",
}
PROBLEMS: dict[str, str] = {
    JournalEvent.CONFIGURATION_REFUSED: "config rejected",
    JournalEvent.ADDRESS_LOST: "unreachable ({why})",
    JournalEvent.CONFIGURATION_TAKEN_BACK: "config reverted",
    JournalEvent.PULL_FAILED: "image pull failed",
    JournalEvent.INSTALL_FAILED: "installation failed",
    JournalEvent.INSTALLER_FAILED: "installer failed",
    JournalEvent.VOLUME_FAILED: "volume {volume} failed",
    JournalEvent.DRAIN_FAILED: "drain failed",
    JournalEvent.COMPONENT_FAILED: "{component} failed",
    JournalEvent.FATAL: "fatal error",
    JournalEvent.TURNED_BACK: "rolled back to {to}",
    JournalEvent.NOTHING_TO_BOOT: "nothing to boot from",
    JournalEvent.DEFECT: "simulator error",
}
"""The step of each event that shows a problem."""
_ENDS_DRAIN = frozenset(
    {
        JournalEvent.INSTALLER_STARTED,
        JournalEvent.REBOOT,
        JournalEvent.RESET,
        JournalEvent.POWER_OFF,
        JournalEvent.DELETED,
        JournalEvent.ETCD_LEFT,
    }
)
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


_PHASES: dict[str, State] = {
    JournalEvent.POWER_ON: State.BOOTING,
    JournalEvent.REBOOT: State.BOOTING,
    JournalEvent.MAINTENANCE: State.MAINTENANCE,
    JournalEvent.INSTALL: State.INSTALLING,
    JournalEvent.RUNNING: State.JOINING,
    JournalEvent.KUBELET_JOINED: State.RUNNING,
    JournalEvent.POWER_OFF: State.OFF,
    JournalEvent.NOTHING_TO_BOOT: State.OFF,
    JournalEvent.DELETED: State.OFF,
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
    def is_spare(self) -> bool:
        """Whether the machine is no node and waits for a config, like one that the lab has added for a preview."""
        return not self.software.is_member and self.state in (State.OFF, State.BOOTING, State.MAINTENANCE)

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
        if event in (JournalEvent.NODE_CORDONED, JournalEvent.CORDONED) and not self._is_cordoned:
            self._is_cordoned = True
            if self._phase is State.JOINING and self.steps[-1:] == [REBOOTED]:  # a kubelet can notice it this late
                self._is_drained = True
                self.steps.insert(-1, DRAINED)
        elif event in _ENDS_DRAIN and self._is_cordoned and not self._is_drained:
            self._is_drained = True
            self.steps.append(DRAINED)
        if event in (
            JournalEvent.NODE_UNCORDONED,
            JournalEvent.UNCORDONED,
            JournalEvent.WIPED,
            JournalEvent.MAINTENANCE,
            JournalEvent.DELETED,
        ):
            self._is_cordoned = self._is_drained = False

    def _track_power(self, event: str) -> None:
        if event in (JournalEvent.REBOOT, JournalEvent.POWER_ON) and self._has_run:
            self.reboots += 1
            self._is_rebooting = True
        elif event == JournalEvent.BOOT and self._is_rebooting:
            self._is_rebooting = False
            self.steps.append(REBOOTED)
        elif event == JournalEvent.POWER_OFF and self._phase is not State.OFF:
            self.steps.append("powered off")
        elif event in (JournalEvent.RUNNING, JournalEvent.WIPED, JournalEvent.DELETED):
            self._has_run = event == JournalEvent.RUNNING

    def _track_services(self, entry: Entry) -> None:
        match entry["event"]:
            case JournalEvent.CONFIGURATION:
                self._configured_at = min(self._configured_at, float(entry["at"]))
                self.steps.append("config staged" if entry.get("mode") == "STAGED" else CONFIGURED)
            case JournalEvent.INSTALLER_STARTED:
                self._is_upgrading = True
            case JournalEvent.INSTALLED | JournalEvent.INSTALLER_FAILED:
                self._is_upgrading = False
            case JournalEvent.APISERVER_RESTART:
                self._is_restarting = True
            case JournalEvent.APISERVER_UP if self._is_restarting:
                self._is_restarting = False
                self.steps.append("API server restarted")
            case JournalEvent.REBOOT | JournalEvent.POWER_OFF:
                self._is_upgrading = self._is_restarting = False
            case JournalEvent.KUBELET_JOINED if self._phase is not State.RUNNING:
                self.steps.append("joined Kubernetes")
            case JournalEvent.KUBELET_JOINED:
                is_new = entry.get("version", "") != self.software.kubelet
                self.steps.append(f"kubelet {entry['version']}" if is_new else "kubelet restarted")

    def _track_software(self, entry: Entry) -> None:
        match entry["event"]:
            case JournalEvent.CONFIGURATION | JournalEvent.RUNNING:
                self.software = replace(self.software, is_member=True)
            case JournalEvent.KUBELET_JOINED:
                self.software = replace(self.software, is_member=True, kubelet=entry.get("version", ""))
            case JournalEvent.BOOT:
                self.software = replace(self.software, talos=entry.get("version", ""))
            case JournalEvent.INSTALLED if entry.get("beside"):
                self.has_new_image = True
            case JournalEvent.RESET | JournalEvent.DELETED:
                self.software, self.has_left = replace(self.software, is_member=False), True
