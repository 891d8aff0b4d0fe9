"""Patch files that talosctl 1.12.6 applies pass the checks as they are."""

import pytest

from tests.machineconfig.stacks import errors_and_warnings

pytestmark = pytest.mark.slow

VERSIONS = {"talos": "v1.12.6", "kubernetes": "v1.34.1", "contract": "v1.12"}
SYSCTL = "machine: {sysctls: {a.b: '1'}}\n"
DELETION = "cluster: {apiServer: {admissionControl: [{name: PodSecurity, $patch: delete}]}}\n"
LINK = "apiVersion: v1alpha1\nkind: LinkConfig\nname: eth1\n"
ADDRESSES = LINK + "addresses: [{address: 10.9.0.1/24}, {address: 10.9.1.1/24}]\n"


def errors(folder, *texts, **changes):
    files = {f"controlplane/{name}.yaml": text for name, text in zip("abc", texts, strict=False)}
    return errors_and_warnings(folder, files, **changes)[0]


@pytest.mark.parametrize(
    "texts",
    [
        [f"{SYSCTL}---\n{DELETION}"],
        [f"version: v1alpha1\n{DELETION}---\n{SYSCTL}"],
        [f"version: v1alpha1\n---\n{SYSCTL}"],
        [f"{SYSCTL}---\n{{}}\n"],
        [ADDRESSES, f"{LINK}mtu: 1400\n"],
        [ADDRESSES, LINK + "addresses: [{address: 10.9.0.1/24, $patch: delete}]\n"],
        [ADDRESSES, LINK + "addresses: {$patch: delete}\n", ADDRESSES],
        [ADDRESSES, f"{LINK}$patch: delete\n---\n{ADDRESSES}"],
    ],
)
def test_documents_that_do_not_conflict_are_accepted(tmp_path, texts):
    assert errors(tmp_path, *texts, versions=VERSIONS) == ()


def test_talos_1_14_merges_two_v1alpha1_documents_of_a_file(tmp_path):
    assert errors(tmp_path, "machine: {certSANs: [a.example.net]}\n---\nmachine: {certSANs: [b.example.net]}\n") == ()


def test_conflict_between_files_without_a_number_is_reported(tmp_path):
    (line,) = errors(tmp_path, f"{LINK}mtu: 1400\n", f"{LINK}mtu: 9000\n")
    assert line.startswith("patches/controlplane/b.yaml:1") and "at patches/controlplane/a.yaml:1" in line


def test_encrypted_file_is_not_told_to_drop_its_metadata(tmp_path):
    (line,) = errors(tmp_path, SYSCTL + "sops: {version: 3.9.0}\n", versions=VERSIONS)
    assert "decrypt the file" in line
