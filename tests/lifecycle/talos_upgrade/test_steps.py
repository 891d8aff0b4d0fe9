"""The step table of a Talos upgrade, checked against every observable state."""

from dataclasses import replace
from itertools import product

import pytest

from talos_stacks.clients.talos.models import MachineStatus, Stage
from talos_stacks.lifecycle.node.annotations import ANNOTATION, Marker, Phase, marker_in
from talos_stacks.lifecycle.talos_upgrade.steps import UpgradeObservation, UpgradeStep, is_ready, next_step
from tests.lifecycle.talos_upgrade.samples import AFTER, BEFORE, TARGET

OTHER_IMAGE = "factory.example.net/metal-installer/other:v1.13.8"
THIS_BOOT, EARLIER_BOOT = BEFORE.boot, "boot-0"


def marker(phase: Phase, boot: str = THIS_BOOT, image: str = TARGET.image) -> Marker:
    return Marker(phase, boot, image)


@pytest.mark.parametrize(
    ("observed", "step"),
    [
        (BEFORE, UpgradeStep.INSTALL),
        (replace(BEFORE, version=TARGET.version, schematic="a" * 64), UpgradeStep.INSTALL),
        (replace(BEFORE, schematic=""), UpgradeStep.INSTALL),
        (replace(BEFORE, lifecycle=False), UpgradeStep.LEGACY_UPGRADE),
        (replace(BEFORE, cordoned=True), UpgradeStep.INSTALL),
        (replace(BEFORE, stage=Stage.BOOTING, ready=False), UpgradeStep.WAIT),
        (replace(BEFORE, ready=False), UpgradeStep.WAIT),
        # The installer was started, and its result is unknown.
        (replace(BEFORE, marker=marker(Phase.INSTALLING)), UpgradeStep.AWAIT_INSTALLER),
        (replace(BEFORE, marker=marker(Phase.INSTALLING), cordoned=True), UpgradeStep.AWAIT_INSTALLER),
        (replace(BEFORE, marker=marker(Phase.INSTALLING, image=OTHER_IMAGE)), UpgradeStep.AWAIT_INSTALLER),
        (replace(BEFORE, marker=marker(Phase.INSTALLING, EARLIER_BOOT)), UpgradeStep.INSTALL),
        # Installed, and not booted since.
        (replace(BEFORE, marker=marker(Phase.INSTALLED)), UpgradeStep.REBOOT),
        (replace(BEFORE, marker=marker(Phase.INSTALLED), stage=Stage.BOOTING, ready=False), UpgradeStep.REBOOT),
        (replace(BEFORE, marker=marker(Phase.INSTALLED), stage=Stage.REBOOTING), UpgradeStep.WAIT),
        (replace(BEFORE, marker=marker(Phase.INSTALLED, image=OTHER_IMAGE)), UpgradeStep.REBOOT),
        # The legacy call was made.
        (replace(BEFORE, marker=marker(Phase.UPGRADING), lifecycle=False), UpgradeStep.LEGACY_UPGRADE),
        (replace(BEFORE, marker=marker(Phase.UPGRADING), stage=Stage.UPGRADING), UpgradeStep.WAIT),
        (replace(BEFORE, marker=marker(Phase.UPGRADING), stage=Stage.BOOTING), UpgradeStep.WAIT),
        # The node rebooted into its old version.
        (replace(BEFORE, marker=marker(Phase.INSTALLED, EARLIER_BOOT)), UpgradeStep.ROLLED_BACK),
        (replace(BEFORE, marker=marker(Phase.UPGRADING, EARLIER_BOOT)), UpgradeStep.ROLLED_BACK),
        (
            replace(BEFORE, marker=marker(Phase.INSTALLED, EARLIER_BOOT), stage=Stage.BOOTING, ready=False),
            UpgradeStep.WAIT,
        ),
        (replace(BEFORE, marker=marker(Phase.INSTALLED, EARLIER_BOOT, OTHER_IMAGE)), UpgradeStep.INSTALL),
        # The node rebooted into the target version.
        (replace(AFTER, marker=marker(Phase.INSTALLED), cordoned=True), UpgradeStep.FINISH),
        (replace(AFTER, marker=marker(Phase.INSTALLING), cordoned=True), UpgradeStep.FINISH),
        (replace(AFTER, marker=marker(Phase.UPGRADING)), UpgradeStep.FINISH),
        (replace(AFTER, marker=marker(Phase.INSTALLED), stage=Stage.BOOTING, ready=False), UpgradeStep.WAIT),
        (replace(AFTER, marker=marker(Phase.INSTALLED), ready=False), UpgradeStep.WAIT),
        (replace(AFTER, cordoned=True), UpgradeStep.FINISH),
        (AFTER, UpgradeStep.NOTHING),
        (replace(AFTER, stage=Stage.BOOTING, ready=False), UpgradeStep.NOTHING),
    ],
)
def test_next_step_follows_from_observed_state(observed: UpgradeObservation, step: UpgradeStep) -> None:
    assert next_step(TARGET, observed) is step


@pytest.mark.parametrize(
    ("unmet", "before", "expected"),
    [
        ("staticPods", None, True),
        ("nodeReady", None, False),
        ("staticPods", ("staticPods",), True),
        ("services", ("staticPods",), False),
        ("services", (), False),
    ],
)
def test_upgrade_tolerates_only_the_unmet_conditions_that_it_found(unmet, before, expected) -> None:
    stored = None if before is None else marker_in({ANNOTATION: replace(marker(Phase.INSTALLED), unmet=before).text})
    assert is_ready(MachineStatus(Stage.RUNNING, False, ((unmet, "a reason"),)), stored) is expected


def test_staged_upgrade_uses_the_legacy_call() -> None:
    assert next_step(replace(TARGET, staged=True), BEFORE) is UpgradeStep.LEGACY_UPGRADE


def test_node_that_cannot_stage_installs_before_its_reboot() -> None:
    assert next_step(replace(TARGET, staged=True), replace(BEFORE, can_stage=False)) is UpgradeStep.INSTALL


def all_states() -> list[UpgradeObservation]:
    markers = [
        None,
        *(marker(*fields) for fields in product(Phase, (THIS_BOOT, EARLIER_BOOT), (TARGET.image, OTHER_IMAGE))),
    ]
    machines = product(
        ("v1.13.9", TARGET.version), (TARGET.schematic, ""), Stage, (True, False), markers, (True, False), (True, False)
    )
    return [UpgradeObservation(version, schematic, THIS_BOOT, *rest) for version, schematic, *rest in machines]  # type: ignore[arg-type]


def test_no_second_installation_before_the_first_is_booted() -> None:
    pending = [observed for observed in all_states() if observed.marker and observed.marker.boot == observed.boot]
    assert len(pending) > 1000
    for observed in pending:
        assert next_step(TARGET, observed) is not UpgradeStep.INSTALL, observed
        if observed.marker and observed.marker.phase is not Phase.UPGRADING:
            assert next_step(TARGET, observed) is not UpgradeStep.LEGACY_UPGRADE, observed


def test_upgrade_only_ends_on_target_without_marker_or_cordon() -> None:
    for observed in all_states():
        if next_step(TARGET, observed) is UpgradeStep.NOTHING:
            assert (observed.version, observed.schematic) == (TARGET.version, TARGET.schematic)
            assert observed.marker is None and not observed.cordoned


def test_non_running_node_is_only_rebooted_into_its_installation() -> None:
    for observed in all_states():
        step = next_step(TARGET, observed)
        if observed.stage is not Stage.RUNNING and step not in (UpgradeStep.NOTHING, UpgradeStep.WAIT):
            assert step in (UpgradeStep.REBOOT, UpgradeStep.AWAIT_INSTALLER), observed
            assert observed.marker and observed.marker.boot == observed.boot


@pytest.mark.parametrize(("stage", "ready"), [(Stage.BOOTING, True), (Stage.RUNNING, False)])
def test_node_without_unmet_conditions_must_still_be_running_and_ready(stage: Stage, ready: bool) -> None:
    assert not is_ready(MachineStatus(stage, ready, ()), None)


def test_legacy_call_that_never_began_is_not_repeated_once_the_target_is_the_running_version() -> None:
    observed = replace(AFTER, marker=marker(Phase.UPGRADING, AFTER.boot, OTHER_IMAGE))
    assert next_step(TARGET, observed) is UpgradeStep.FINISH
