"""Checks leave out what Talos does by itself, and the waivers that earlier releases needed for that stay valid."""

from pathlib import Path

import pytest

from talos_stacks.machineconfig import PlanError, make_plan
from tests.machineconfig.queries import document, one_line
from tests.machineconfig.stacks import IN_FIELDS, errors_and_warnings, write
from tests.topology.stacks import valid

DELETIONS = {
    "machine-certificate": ("machine: {certSANs: {$patch: delete}}", "unapplied-certificates"),
    "kubelet-subnets": (one_line("KubeNodeConfig", "nodeIP: {$patch: delete}"), "unapplied-kubelet"),
    "etcd-subnets": (one_line("EtcdMemberConfig", "advertisedSubnets: {$patch: delete}"), "unapplied-etcd"),
}


@pytest.mark.parametrize("check", DELETIONS)
def test_deleted_setting_is_rejected_unless_its_earlier_check_is_waived(check: str, tmp_path: Path) -> None:
    patch, successor = DELETIONS[check]
    files = {"controlplane/70-x.yaml": patch}
    (error,) = errors_and_warnings(tmp_path, files)[0]
    assert error.endswith(f"[{successor}]")
    assert errors_and_warnings(tmp_path, files, waivers=[{"check": check, "reason": "as before"}])[0] == ()


def test_subnet_with_a_vip_of_the_config_passes_and_its_waiver_only_warns(tmp_path: Path) -> None:
    files = {
        "controlplane/70-x.yaml": DELETIONS["kubelet-subnets"][0],
        "controlplane/71-x.yaml": one_line("KubeNodeConfig", "nodeIP: {validSubnets: [192.168.1.0/24]}"),
    }
    errors, warnings = errors_and_warnings(tmp_path, files, waivers=[{"check": "kubelet-subnets", "reason": "old"}])
    assert not errors and [line for line in warnings if line.endswith("matches no finding; remove the waiver")]


def test_subnet_with_a_vip_that_talos_does_not_manage_is_rejected(tmp_path: Path) -> None:
    patch = DELETIONS["kubelet-subnets"][0] + document("Layer2VIPConfig", "name: 192.168.1.120\n$patch: delete")
    errors = errors_and_warnings(tmp_path, {"controlplane/70-x.yaml": patch})[0]
    assert [line for line in errors if "so the kubelet may pick the VIP 192.168.1.120" in line]


def test_certificate_without_the_gateway_address_is_rejected(tmp_path: Path) -> None:
    write(tmp_path / "patches", {"all/70-x.yaml": DELETIONS["machine-certificate"][0]})
    write(tmp_path, {"talos-stacks.json": "{}"})
    with pytest.raises(PlanError, match=r"machine\.certSANs is missing .*\[machine-certificate\]"):
        make_plan(valid("scaleway"), patches=tmp_path / "patches")


def test_empty_certificate_name_is_called_so(tmp_path: Path) -> None:
    warnings = errors_and_warnings(tmp_path, {"all/70-x.yaml": "machine: {certSANs: ['']}"})[1]
    assert [line for line in warnings if "an empty entry in machine.certSANs is neither" in line]


def test_mount_of_the_root_directory_exists(tmp_path: Path) -> None:
    patch = "machine: {kubelet: {extraMounts: [{source: /, destination: /host, type: bind, options: [bind]}]}}"
    assert "cannot exist" not in str(errors_and_warnings(tmp_path, {"all/70-x.yaml": patch}, versions=IN_FIELDS))
