"""What Talos 1.15 needs of a config beyond its own validation, and what its new settings do to a running node."""

import re
from dataclasses import replace

import pytest
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.talos_version import check_config_at_boot
from talos_stacks.components.rollout.early_config import with_extensions

from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.diff import parse_documents
from talos_stacks.machineconfig.impact import effects
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machineconfig.network_changes import network_changes
from talos_stacks.machineconfig.redaction import redact_rendered
from talos_stacks.machinery import parse_configuration
from tests.components.changes.support import PLATFORM, deployed_resources, errors, read_state
from tests.documents import document
from tests.machineconfig.stacks import PATCHES, errors_and_warnings, raw
from tests.machinery.texts import generate_text
from tests.versions import CONTRACT_1_13, CONTRACT_1_14, CONTRACT_1_15

UPGRADED = {**CONTRACT_1_14, "talos": CONTRACT_1_15["talos"]}
FLANNEL = {"network__cni": "flannel", "network__kubeProxy": True}
IPVS = {"controlplane/70-proxy.yaml": document("KubeProxyConfig", mode="ipvs")}
MULTIPATH = {"default": {"extensions": ["siderolabs/multipath-tools"]}}
MULTIPATH_FILE = document("EtcFileConfig", name="multipath.conf", contents="defaults {}")


@pytest.mark.parametrize("versions", [UPGRADED, CONTRACT_1_15])
def test_ipvs_mode_needs_the_modules_of_the_advised_patch(tmp_path, versions):
    (error,), _ = errors_and_warnings(tmp_path, IPVS, versions=versions, **FLANNEL)
    assert error.startswith("patches/controlplane/70-proxy.yaml") and "w1" in error
    text, file = re.search(r"put `(.*?)` into patches/(\S+)", error).groups()
    assert errors_and_warnings(tmp_path, IPVS | {file: text}, versions=versions, **FLANNEL)[0] == ()


def test_ipvs_is_built_into_older_releases(tmp_path):
    assert errors_and_warnings(tmp_path, IPVS, versions=CONTRACT_1_14, **FLANNEL)[0] == ()


@pytest.mark.parametrize(
    ("versions", "content", "place"),
    [
        (CONTRACT_1_15, '[metrics]\naddress = ":1"', 'address under [plugins."io.containerd.server.v1.metrics"]'),
        (UPGRADED, 'grpc.tcp_address = ":1"', 'address under [plugins."io.containerd.server.v1.grpc-tcp"]'),
        (UPGRADED, "[ttrpc]\nuid = 0", 'uid under [plugins."io.containerd.server.v1.ttrpc"]'),
        (UPGRADED, 'version = 3\n[metrics]\naddress = ":1"', ""),
        (UPGRADED, 'metrics.address = ":1"\nplugins."io.containerd.server.v1.metrics".address = ":1"', ""),
        (CONTRACT_1_14, '[metrics]\naddress = ":1"', ""),
    ],
)
def test_setting_that_containerd_ignores_is_named_with_its_new_place(tmp_path, versions, content, place):
    files = {"all/70-x.yaml": document("CRICustomizationConfig", name="own", content=content)}
    _, warnings = errors_and_warnings(tmp_path, files, versions=versions)
    ignored = [line for line in warnings if "containerd-ignores" in line]
    assert len(ignored) == bool(place) and place in "".join(ignored)


def test_multipath_needs_its_file_where_its_service_waits_for_it(tmp_path):
    def waits(versions, files):
        _, findings = errors_and_warnings(tmp_path, files, versions=versions, images=MULTIPATH)
        return any("waits for multipath.conf in /etc" in line for line in findings)

    assert waits(CONTRACT_1_14, {}) and waits(CONTRACT_1_15, {})
    assert not waits(CONTRACT_1_13, {})
    assert not waits(CONTRACT_1_15, {"all/70-x.yaml": MULTIPATH_FILE})


@pytest.mark.parametrize(("runs", "names"), [("v1.13.9", []), ("v1.14.9", ["multipath.conf"])])
def test_file_of_a_new_extension_precedes_the_upgrade_if_the_node_can_read_it(runs, names):
    text = generate_text(talos_version="v1.13")
    other = document("EtcFileConfig", name="other", contents="a")
    current, desired = (
        parse_configuration(text, runs),
        parse_configuration("\n---\n".join([text, MULTIPATH_FILE, other])),
    )
    assert [file.name for file in with_extensions(current, desired, current).of_kind("EtcFileConfig")] == names


def test_upgrade_waits_until_the_deployed_config_is_one_that_the_new_version_boots():
    old, new = (make_plan(raw(versions=versions), patches=PATCHES) for versions in (CONTRACT_1_14, UPGRADED))
    state = read_state(deployed_resources(old))
    assert list(check_config_at_boot(StackChange(state, new, PLATFORM))) == []
    service = document("ExtensionServiceConfig", name="a", configFiles=[{"content": "a", "mountPath": "/etc//hunter2"}])
    state.nodes["w1"] = replace(state.nodes["w1"], text=f"{state.nodes['w1'].text}---\n{service}")
    (error,) = errors(StackChange(state, new, PLATFORM))
    assert "v1.15.0 would not boot on w1, because it rejects ExtensionServiceConfig/a" in error
    assert "hunter2" not in error
    assert errors(StackChange(state, old, PLATFORM)) == []


def impacts(old, new, minor=15):
    return {effect.impact for effect in effects(parse_documents(old), parse_documents(new), minor)}


@pytest.mark.parametrize(
    ("kind", "values", "impact"),
    [
        ("CPUPartitionConfig", {"kubepods": {"cpus": "1"}}, Impact.REBOOT),
        ("SecurityProfileConfig", {"ignoreCtrlAltDelete": True}, Impact.LIVE),
        ("WorkloadResourceConfig", {"reserved": {"memory": "1GiB"}}, Impact.SERVICE),
        ("DiskSMARTConfig", {"interval": "1h"}, Impact.LIVE),
    ],
)
def test_impact_of_a_new_setting(kind, values, impact):
    assert impacts(document(kind), document(kind, **values)) == {impact}


def test_vlan_moves_to_another_parent_without_a_reboot():
    old, new = (document("VLANConfig", name="v", vlanID=5, parent=parent) for parent in ("eth0", "eth1"))
    assert (impacts(old, new, 14), impacts(old, new, 15)) == ({Impact.REBOOT}, {Impact.LIVE})


def test_tmpfs_volume_gets_another_size_with_a_reboot():
    sizes = ({"maxSize": size} for size in ("1GiB", "2GiB"))
    old, new = (document("UserVolumeConfig", name="a", volumeType="tmpfs", provisioning=size) for size in sizes)
    assert impacts(old, new) == impacts(new, old) == {Impact.REBOOT}


@pytest.mark.parametrize(("versions", "is_rejected"), [(CONTRACT_1_14, True), (UPGRADED, False)])
def test_selector_of_a_whole_disk_can_exclude_the_system_disk(tmp_path, versions, is_rejected):
    provisioning = {"diskSelector": {"match": 'disk.serial == "A" && !system_disk'}}
    files = {"worker/70-x.yaml": document("UserVolumeConfig", name="a", volumeType="disk", provisioning=provisioning)}
    assert bool(errors_and_warnings(tmp_path, files, versions=versions)[0]) is is_rejected


def test_port_keeps_its_flow_control_until_a_reboot():
    old = document("EthernetConfig", name="eth0", flowControl={"rx": False})
    assert Impact.REBOOT in impacts(old, document("EthernetConfig", name="eth0"))


@pytest.mark.parametrize(
    "added",
    [
        document("MacVLANConfig", name="a", parent="eth0"),
        document("VXLANConfig", name="a", id=1, parent="eth0"),
        document("NetworkLinkIngressConfig", name="eth0", destinationAddresses=["192.0.2.1/32"]),
    ],
)
def test_new_network_document_is_tried_first(added):
    base = generate_text(talos_version="v1.15")
    assert list(network_changes(parse_documents(base), parse_documents(f"{base}---\n{added}")))


@pytest.mark.parametrize("is_secret", [False, True])
def test_files_of_a_secret_data_volume_are_hidden(is_secret):
    volume = document("InlineDataVolumeConfig", name="a", secret=is_secret, files={"plans": {"contents": "north"}})
    shown = repr(redact_rendered(parse_documents(volume), ()))
    assert ("plans" in shown, "north" in shown) == (not is_secret, not is_secret)
