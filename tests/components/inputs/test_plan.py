"""Environment variables must not override the provider settings in the stack file."""

import pytest
from talos_stacks.components.inputs.plan import check_environment


def test_conflicting_variable_is_reported_without_its_value() -> None:
    errors = check_environment(
        {"PROXMOX_VE_ENDPOINT": "https://pve:8006"}, {"PROXMOX_VE_ENDPOINT": "https://other:8006"}
    )
    assert errors == [
        "the environment variable PROXMOX_VE_ENDPOINT conflicts with the stack file; unset it, as only the stack file"
        " may configure the provider"
    ]


@pytest.mark.parametrize("environment", [{}, {"PROXMOX_VE_ENDPOINT": ""}, {"PROXMOX_VE_ENDPOINT": "https://pve:8006"}])
def test_matching_or_empty_variable_is_allowed(environment: dict[str, str]) -> None:
    assert check_environment({"PROXMOX_VE_ENDPOINT": "https://pve:8006"}, environment) == []


def test_credential_in_environment_is_rejected() -> None:
    assert len(check_environment({"PROXMOX_VE_API_TOKEN": None}, {"PROXMOX_VE_API_TOKEN": "x"})) == 1
