"""Keys that a TPM seals, on machines that may have none, and one that kubeadm has not."""

from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.checks.configuration import Final, made
from tests.machineconfig.stacks import BARE_METAL, IN_DOCUMENTS, PATCHES, raw, refused_and_warned
from tests.topology.stacks import valid

KEYS = "provider: luks2, keys: [{slot: 0, nodeID: {}}, {slot: 1, tpm: {%s}}]"
DOCUMENT = "apiVersion: v1alpha1\nkind: %s\nname: %s\n%sencryption: {" + KEYS + "}\n"
DISK = "provisioning: {minSize: 1GB, maxSize: 2GB, diskSelector: {match: system_disk}}\n"
SEALED = [
    DOCUMENT % ("VolumeConfig", "EPHEMERAL", "", ""),
    DOCUMENT % ("VolumeConfig", "STATE", "", "checkSecurebootStatusOnEnroll: true"),
    DOCUMENT % ("UserVolumeConfig", "data", DISK, ""),
    DOCUMENT % ("RawVolumeConfig", "data", DISK, ""),
    DOCUMENT % ("SwapVolumeConfig", "data", DISK, ""),
    "machine: {systemDiskEncryption: {ephemeral: {" + KEYS % "" + "}}}\n",
]
SECURE = {"images": {"default": {"secureBoot": True}}}


def refused(folder: Path, text: str, **changes: Any) -> tuple[str, ...]:
    return refused_and_warned(folder, {"worker/70-x.yaml": text}, **changes)[0]


@pytest.mark.parametrize("text", SEALED)
@pytest.mark.parametrize("changes", [{}, SECURE])
def test_a_virtual_machine_without_a_tpm_seals_no_key(text: str, changes: dict[str, Any], tmp_path: Path) -> None:
    (line,) = refused(tmp_path, text, **changes)
    assert (
        "(w1): seals a key with a TPM, and the machine has none; set tpm: true for it in the stack file, or use" in line
    )


@pytest.mark.parametrize("text", SEALED)
def test_a_virtual_machine_with_a_tpm_and_secure_boot_may_seal_one(text: str, tmp_path: Path) -> None:
    nodes = [node | {"tpm": True} for node in raw()["nodes"]]
    assert refused(tmp_path, text, nodes=nodes, **SECURE) == ()
    (line,) = refused(tmp_path, text, nodes=nodes)
    assert "not for secure boot" in line


@pytest.mark.parametrize("text", SEALED)
def test_a_machine_that_boots_without_secure_boot_seals_no_key(text: str, tmp_path: Path) -> None:
    (line,) = refused(tmp_path, text, **BARE_METAL)
    assert "the image default is not for secure boot, without which Talos cannot seal it; set secureBoot: true" in line


@pytest.mark.parametrize("text", SEALED)
def test_a_machine_with_secure_boot_may_seal_one(text: str, tmp_path: Path) -> None:
    assert refused(tmp_path, text, **BARE_METAL, **SECURE) == ()


def test_a_key_of_another_kind_is_clean(tmp_path: Path) -> None:
    assert refused(tmp_path, SEALED[0].replace("tpm: {}", "kms: {endpoint: 'https://kms.example.net'}")) == ()


@pytest.mark.parametrize(("talos", "word"), [("v1.13.9", "none"), ("v1.14.1", "reads")])
def test_beside_kubeadm_a_stack_is_warned_of_a_key_that_only_talos_has(talos: str, word: str, tmp_path: Path) -> None:
    changes = {
        "versions__talos": talos,
        "secrets": {"importFrom": "pki"},
        "backup": valid("kubeadm")["backup"],
        "kubeadm": {"nodes": [{"name": "master-1", "role": "controlplane", "address": "192.168.1.11"}]},
        "nodes": [raw()["nodes"][0] | {"replaces": "master-1"}],
    }
    (line,) = refused_and_warned(tmp_path, {}, **changes)[1]
    assert "(cp1): encrypts Secrets in etcd, which kubeadm's API servers read only if this key was theirs" in line
    assert f"write `apiServer: {{ encryption: {word} }}` in the stack file until `kubeadm` is gone" in line
    assert refused_and_warned(tmp_path, {}, **changes, apiServer={"encryption": word}) == ((), ())


def keys(final: Final) -> dict[str, dict[int, str]]:
    """The kinds of the keys by their slots, by the volume."""
    found = final.all_at("encryption", kinds=("VolumeConfig", "UserVolumeConfig"))
    return {
        title: {key["slot"]: next(kind for kind in key if kind != "slot") for key in encryption["keys"]}
        for title, _, encryption in found
    }


@pytest.mark.parametrize("versions", [{}, {"versions": IN_DOCUMENTS}])
def test_the_stack_file_says_what_opens_the_disks(versions: dict[str, Any]) -> None:
    nodes = raw()["nodes"]
    nodes[1] |= {
        "volumes": {"data": {"slot": 1, "size": 10}, "ceph": {"slot": 2, "size": 10, "filesystem": "none"}},
        "diskEncryption": {"kms": "https://kms.example.net", "nodeID": True, "passphrase": "disk"},
    }
    plan = make_plan(raw(nodes=nodes, **versions), patches=PATCHES)
    assert plan.secrets == {"disk": "patches/all/45-encryption.yaml.j2"}
    finals = {node.name: made(plan.topology, node, plan.patches[node.name]) for node in plan.topology.nodes}
    final = finals["w1"]
    assert isinstance(final, Final)
    assert keys(final) == {
        "VolumeConfig/STATE": {1: "kms", 2: "nodeID"},
        "VolumeConfig/EPHEMERAL": {1: "kms", 2: "nodeID", 3: "static"},
        "UserVolumeConfig/data": {1: "kms", 2: "nodeID", 3: "static"},
    }
    other = finals["cp1"]
    assert isinstance(other, Final) and "luks2" not in other.text
