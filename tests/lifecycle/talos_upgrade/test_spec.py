"""Validating and diffing the inputs of the Release resource."""

from typing import Any

import pytest

from talos_stacks.lifecycle.inputs import UNKNOWN
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation, changed, failures
from tests.lifecycle.talos_upgrade.samples import TARGET, inputs


def test_valid_inputs_are_parsed() -> None:
    assert list(failures(inputs())) == []
    assert TalosInstallation.of(inputs()) == TARGET


def test_unknown_values_pass_validation() -> None:
    assert list(failures(dict.fromkeys(inputs(), UNKNOWN))) == []


@pytest.mark.parametrize(
    ("changes", "property_", "reason"),
    [
        ({"version": "1.13.9"}, "version", "1.13.9 is not a version such as v1.13.9"),
        ({"version": "v1.13.9"}, "image", f"{TARGET.image} is not an installer for v1.13.9"),
        ({"machineType": "storage"}, "machineType", "must be controlplane or worker"),
        ({"timeout": "10"}, "timeout", "has the wrong type"),
        ({"schematic": None}, "schematic", "is missing"),
        ({"credentials": "x"}, "credentials", "is not a property of Release"),
    ],
)
def test_invalid_inputs_are_reported_by_property(changes: dict[str, Any], property_: str, reason: str) -> None:
    assert list(failures(inputs(**changes))) == [(property_, reason)]


@pytest.mark.parametrize(
    ("state", "names"),
    [
        ({}, []),
        ({"version": "v1.13.9"}, ["version"]),
        ({"schematic": ""}, ["schematic"]),
        ({"version": "v1.13.9", "schematic": "a"}, ["version", "schematic"]),
        ({"address": "127.0.10.29"}, []),
        ({"timeout": 600, "controlPlanes": [], "drainTimeout": 0, "staged": True}, []),
    ],
)
def test_only_version_and_schematic_are_compared(state: dict[str, Any], names: list[str]) -> None:
    assert changed(inputs(**state), inputs()) == names


def test_unknown_values_cause_no_diff() -> None:
    assert changed(inputs(), inputs(address=UNKNOWN, version=UNKNOWN)) == []


def test_target_without_a_schematic_compares_only_the_version() -> None:
    own = inputs(schematic="")
    assert changed(inputs(), own) == []
    assert TalosInstallation.of(own).is_met_by(TARGET.version, "any")
    assert not TalosInstallation.of(own).is_met_by("v1.13.9", "")
    assert not TARGET.is_met_by(TARGET.version, "")
