"""Pick the next step of a Talos upgrade from the observed state of the node. Makes no calls."""

from dataclasses import dataclass
from enum import Enum

from talos_stacks.clients.talos.models import MachineStatus, Stage
from talos_stacks.lifecycle.node.annotations import Marker, Phase
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation


class UpgradeStep(Enum):
    """A step of the upgrade. The values appear in messages."""

    NOTHING = "nothing"
    WAIT = "wait until the node is ready"
    INSTALL = "install the new version"
    """With LifecycleService, from Talos 1.13 on."""
    LEGACY_UPGRADE = "install and reboot in one call"
    """The legacy call: before Talos 1.13, for a staged upgrade, or with extra kernel arguments."""
    AWAIT_INSTALLER = "wait for the installer that was already started"
    REBOOT = "reboot into the installed version"
    FINISH = "uncordon"
    ROLLED_BACK = "report the rollback"


@dataclass(frozen=True)
class UpgradeObservation:
    """The observed state of a node.

    Attributes:
        boot: Its boot ID.
        ready: The result of ``is_ready``.
        cordoned: This provider has cordoned its Node.
        lifecycle: It can install with LifecycleService without losing kernel arguments.
        can_stage: Its next boot would install a staged upgrade.
        unmet: The names of the unmet conditions in its machine status.
    """

    version: str
    schematic: str
    boot: str
    stage: Stage
    ready: bool
    marker: Marker | None
    cordoned: bool
    lifecycle: bool
    can_stage: bool = True
    unmet: tuple[str, ...] = ()


def is_ready(status: MachineStatus, marker: Marker | None) -> bool:
    """Return whether a node can start its upgrade or, with a marker, has come through it.

    An unready static pod or unhealthy service stops no upgrade while the Node is ready, unless the upgrade caused it.
    """
    if status.stage is not Stage.RUNNING:
        return False
    unmet = {name for name, _ in status.unmet}
    if not unmet or "nodeReady" in unmet:
        return status.ready
    return marker is None or unmet.issubset(marker.unmet)


def next_step(target: TalosInstallation, observed: UpgradeObservation) -> UpgradeStep:
    """Return the next step.

    An installation that has not been booted yet comes first, even if it is of another image. A second installation
    before the reboot would delete the running boot entry, and with it the option to roll back.
    """
    marker = observed.marker
    runs_target = target.is_met_by(observed.version, observed.schematic)
    if marker and marker.boot == observed.boot:
        return _step_before_reboot(marker, observed, runs_target=runs_target)
    if observed.stage is not Stage.RUNNING or not observed.ready:
        if runs_target and marker is None and not observed.cordoned:
            return UpgradeStep.NOTHING
        return UpgradeStep.WAIT
    if runs_target:
        return UpgradeStep.FINISH if marker or observed.cordoned else UpgradeStep.NOTHING
    if marker and marker.image == target.image and marker.phase is not Phase.INSTALLING:
        return UpgradeStep.ROLLED_BACK
    return UpgradeStep.INSTALL if observed.lifecycle and not is_staged(target, observed) else UpgradeStep.LEGACY_UPGRADE


def is_staged(target: TalosInstallation, observed: UpgradeObservation) -> bool:
    """Return whether the upgrade is staged for the next boot. A node that cannot stage installs before its reboot."""
    return target.staged and observed.can_stage


def _step_before_reboot(marker: Marker, observed: UpgradeObservation, *, runs_target: bool) -> UpgradeStep:
    if observed.stage.is_going_down:
        return UpgradeStep.WAIT
    match marker.phase:
        case Phase.INSTALLED:
            return UpgradeStep.REBOOT
        case Phase.INSTALLING:
            return UpgradeStep.AWAIT_INSTALLER
    if observed.stage is not Stage.RUNNING:
        return UpgradeStep.WAIT
    if runs_target:
        return UpgradeStep.FINISH
    return UpgradeStep.LEGACY_UPGRADE
