"""Changes to fields that a running node does not read again, written for contract v1.13.

tests/components/changes/test_same_edits.py holds the other forms to the same results.
"""

from typing import Any

import pytest

from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.immutable_fields import changed_bootstrap_fields
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machinery import generate_configuration
from tests.machineconfig.stacks import rendered, stack
from tests.versions import CONTRACT_1_13

VOLUME = (
    "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\nprovisioning: {minSize: 1GB, "
    "diskSelector: {match: system_disk}%s}\n"
)

STATE = (
    "apiVersion: v1alpha1\nkind: VolumeConfig\nname: STATE\n"
    "encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}\n"
)
CACHE = "machine: {features: {imageCache: {localEnabled: true}}}\n"
DATA = VOLUME % "" + "encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}\n"
OLD_STATE = "machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}}}"


def configuration(*texts: str, node: str = "cp1", **changes: Any) -> str:
    topology = stack(versions=CONTRACT_1_13, **changes)
    patches = (*rendered(topology, node), *(Patch(f"node/{node}/70-x.yaml", text) for text in texts if text.strip()))
    return generate_configuration(generate_args(topology, topology.node(node), patches, placeholder_bundle()))


def changed_paths(old: str, new: str) -> list[str]:
    return [str(field.location) for field in changed_bootstrap_fields(old, new)]


@pytest.mark.parametrize(
    ("old", "new", "path"),
    [
        ("", "cluster: {network: {dnsDomain: b.example}}", "cluster.network.dnsDomain"),
        ("", "cluster: {network: {podSubnets: [10.9.0.0/16]}}", "cluster.network.podSubnets"),
        ("", "cluster: {network: {serviceSubnets: [10.9.0.0/16]}}", "cluster.network.serviceSubnets"),
        ("", "cluster: {clusterName: other}", "cluster.clusterName"),
        ("", "cluster: {id: b3RoZXI=}", "cluster.id"),
        ("", "cluster: {etcd: {ca: {crt: eA==, key: eA==}}}", "cluster.etcd.ca"),
        ("", "machine: {install: {disk: /dev/vdb}}", "machine.install.disk"),
        (VOLUME % "", VOLUME.replace("1GB", "2GB") % "", "UserVolumeConfig/data:provisioning"),
        ("", STATE, "VolumeConfig/STATE:encryption"),
        (STATE, "", "VolumeConfig/STATE:encryption"),
        ("", STATE.replace("STATE", "EPHEMERAL"), "VolumeConfig/EPHEMERAL:encryption"),
        (CACHE, f"{CACHE}---\n{STATE.replace('STATE', 'IMAGECACHE')}", "VolumeConfig/IMAGECACHE:encryption"),
        (STATE, STATE.replace("luks2,", "luks2, blockSize: 4096,"), "VolumeConfig/STATE:encryption.blockSize"),
        (STATE, STATE.replace("nodeID: {}", "static: {passphrase: hunter2}"), "VolumeConfig/STATE:encryption.keys"),
        ("", OLD_STATE, "machine.systemDiskEncryption.state"),
        (OLD_STATE, "", "machine.systemDiskEncryption.state"),
        (VOLUME % "", DATA, "UserVolumeConfig/data:encryption"),
        (DATA, VOLUME % "", "UserVolumeConfig/data:encryption"),
    ],
)
def test_changed_read_once_field_is_reported(old: str, new: str, path: str) -> None:
    assert changed_paths(configuration(f"{old}\n"), configuration(f"{new}\n")) == [path]


def test_unchanged_config_reports_nothing() -> None:
    assert changed_paths(configuration(), configuration()) == []


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("", "machine: {sysctls: {vm.max_map_count: '262144'}}"),
        ("", "cluster: {apiServer: {extraArgs: {v: '2'}}}"),
        (
            "cluster: {inlineManifests: [{name: a, contents: x}]}",
            "cluster: {inlineManifests: [{name: a, contents: y}]}",
        ),
        ("", "cluster: {coreDNS: {disabled: true}}"),
        (VOLUME % "", VOLUME % ", maxSize: 5GB"),
        ("", VOLUME % ""),
        ("", DATA),
        (DATA, ""),
        (OLD_STATE, STATE),
        ("", f"{CACHE}---\n{STATE.replace('STATE', 'IMAGECACHE')}"),
    ],
)
def test_live_changes_are_not_reported(old: str, new: str) -> None:
    assert changed_paths(configuration(f"{old}\n"), configuration(f"{new}\n")) == []


def test_message_explains_the_consequence_without_values() -> None:
    new = configuration("cluster: {clusterName: hunter2}\n")
    (field,) = changed_bootstrap_fields(new, new.replace("hunter2", "hunter3"))
    assert str(field) == "cluster.clusterName has changed: existing kubeconfigs and talosconfigs keep the old name"


def test_encryption_changes_explain_wipe_and_key_rules() -> None:
    (wipe,) = changed_bootstrap_fields(configuration(), configuration(STATE))
    assert "this needs a wipe, which loses the volume's data" in str(wipe)
    new = STATE.replace("nodeID: {}", "static: {passphrase: hunter2}")
    (keys,) = changed_bootstrap_fields(configuration(STATE), configuration(new))
    assert str(keys).endswith("one of the old keys must stay") and "hunter2" not in str(keys)


def test_first_key_of_an_encryption_without_keys_is_reported() -> None:
    without_keys = "machine: {systemDiskEncryption: {state: {options: []}}}\n"
    with_key = "machine: {systemDiskEncryption: {state: {keys: [{slot: 0, nodeID: {}}]}}}\n"
    (keys,) = changed_bootstrap_fields(configuration(without_keys), configuration(with_key))
    assert keys.locks_out


def test_invalid_config_reports_nothing() -> None:
    assert changed_paths("a: [", configuration()) == []


def test_changed_dns_domain_asks_to_restart_pods() -> None:
    """Kubelets give the new domain to new pods, and the CoreDNS manifest follows."""
    new = configuration("cluster: {network: {dnsDomain: b.example}}")
    (field,) = changed_bootstrap_fields(configuration(), new)
    assert str(field).endswith("which CoreDNS no longer serves; restart all pods after the update")
