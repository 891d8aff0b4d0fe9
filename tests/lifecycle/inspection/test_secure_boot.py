"""No advice to turn Secure Boot on locks the disks of a node with a TPM key."""

import pytest

from talos_stacks.lifecycle.inspection.fit import SECURE_BOOT_OFF, fault_of_installed_node
from talos_stacks.machinery import Configuration, parse_configuration
from talos_stacks.machinery.contract import DEFAULT_RELEASE
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.versions import CONTRACT_1_13

SECURE = {"images": {"default": {"secureBoot": True}}}
MAIN = "version: v1alpha1\nmachine: {type: worker, systemDiskEncryption: {state: {provider: luks2, keys: [%s]}}}"


@pytest.mark.parametrize(
    ("key", "is_readable", "start"),
    [
        ("{slot: 0, tpm: {}}", True, "do not turn it on yet, because the TPM key would no longer unlock STATE; first"),
        ("{slot: 0, nodeID: {}}", True, "enroll the image's keys and turn it on"),
        ("{slot: 0, nodeID: {}}", False, "if the node has a TPM key, do not turn it on yet"),
    ],
)
def test_hint_for_an_installed_node_depends_on_its_keys(key, is_readable, start):
    topology = load(small_cluster("bare-metal") | SECURE)
    config = parse_configuration(MAIN % key) if is_readable else Configuration((), DEFAULT_RELEASE)
    fault = fault_of_installed_node(topology, topology.nodes[1], config)
    assert fault == SECURE_BOOT_OFF and fault.hint.startswith(start)


def test_advice_to_enroll_keys_in_a_proxmox_vm_names_the_tpm_key():
    cluster = small_cluster("proxmox") | SECURE | {"versions": CONTRACT_1_13}
    cluster["nodes"][1]["tpm"] = True
    (warning,) = (warning for warning in load(cluster).warnings if "enroll" in warning.hint)
    assert "that key no longer unlocks its disks" in warning.hint
