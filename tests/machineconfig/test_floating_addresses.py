"""The kubelet and etcd do not pick an address that moves between nodes."""

import pytest

from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.final_config import build_shared_config
from tests.documents import document
from tests.machineconfig.stacks import IN_FIELDS, errors_and_warnings, raw
from tests.versions import DEFAULT

NETWORK = {"nodes": "192.168.1.0/24", "gateway": "192.168.1.1"}
FLOATING = {"network": NETWORK, "endpoint": "https://192.168.1.5:6443"}


@pytest.mark.parametrize("versions", [IN_FIELDS, DEFAULT], ids=["fields", "documents"])
@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, ["192.168.1.0/24", "!192.168.1.5/32"]),
        ({"network": NETWORK | {"vip": "192.168.1.5"}}, ["192.168.1.0/24", "!192.168.1.5/32"]),
        ({"network": NETWORK | {"exactAddresses": True}}, ["192.168.1.121/32"]),
        ({"apiServer": {"loadBalancers": ["192.168.1.5"]}}, ["192.168.1.0/24"]),
        ({"endpoint": "https://192.168.1.121:6443"}, ["192.168.1.0/24"]),
        ({"endpoint": "https://192.168.1.1:6443"}, ["192.168.1.0/24"]),
        ({"endpoint": "https://192.168.7.5:6443"}, ["192.168.1.0/24"]),
        ({"endpoint": "https://k8s.example.net:6443"}, ["192.168.1.0/24"]),
    ],
)
def test_filters_leave_out_an_endpoint_without_a_known_owner(versions, changes, expected, tmp_path):
    (tmp_path / "talos-stacks.json").write_text("{}")
    plan = make_plan(raw(**FLOATING | changes, versions=versions), patches=tmp_path / "patches")
    node = plan.topology.controlplanes[0]
    final = build_shared_config(plan.topology, node, plan.patches[node.name])
    assert final.find("machine", "kubelet", "nodeIP", "validSubnets") == expected
    assert final.find("cluster", "etcd", "advertisedSubnets") == ["192.168.1.121/32"]
    assert not [line for line in plan.warnings if "floating-endpoint" in line or "etcd-other-addresses" in line]


def test_patch_that_removes_the_exclusion_gets_a_warning(tmp_path):
    files = {"controlplane/80-etcd.yaml": document("EtcdMemberConfig", advertisedSubnets={"$patch": "delete"})}
    files["controlplane/81-etcd.yaml"] = document("EtcdMemberConfig", advertisedSubnets=["192.168.1.0/24"])
    errors, warnings = errors_and_warnings(tmp_path, files, **FLOATING)
    (line,) = (line for line in warnings if line.endswith("[floating-endpoint]"))
    assert not errors and "81-etcd.yaml" in line and 'add "!192.168.1.5/32"' in line


def test_patch_cannot_widen_exact_addresses(tmp_path):
    files = {"all/80-kubelet.yaml": document("KubeNodeConfig", nodeIP={"validSubnets": ["192.168.1.0/24"]})}
    errors, _ = errors_and_warnings(tmp_path, files, network=NETWORK | {"exactAddresses": True})
    assert [line for line in errors if "network.exactAddresses does not reach" in line], errors


@pytest.mark.parametrize(
    ("talos", "settings", "warns"),
    [
        ("v1.15.0", "advertisedSubnets: [192.168.1.0/24]", True),
        ("v1.15.0", "listenSubnets: [0.0.0.0/0]", True),
        ("v1.15.0", "advertisedSubnets: [192.168.1.0/24], listenSubnets: [192.168.1.120/32, 192.168.1.121/32]", False),
        ("v1.15.0", "advertisedSubnets: ['!192.168.1.0/28']", False),
        ("v1.14.9", "advertisedSubnets: [192.168.1.0/24]", False),
    ],
)
def test_patch_that_lets_a_service_address_restart_etcd_gets_a_warning(talos, settings, warns, tmp_path):
    files = {"controlplane/80-etcd.yaml": f"cluster: {{etcd: {{{settings}}}}}"}
    errors, warnings = errors_and_warnings(tmp_path, files, network=NETWORK, versions=IN_FIELDS | {"talos": talos})
    found = [line for line in warnings if line.endswith("[etcd-other-addresses]")]
    assert not errors and [line.partition(":")[0] for line in found] == ["patches/controlplane/80-etcd.yaml"] * warns
