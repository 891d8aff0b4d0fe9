"""The kubelet and etcd do not pick an address that moves between nodes."""

import pytest
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.network import check_excluded_endpoint

from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.final_config import build_shared_config
from tests.components.changes.support import PLATFORM, deployed_resources, read_state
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
    assert final.find("cluster", "etcd", "advertisedSubnets") == expected
    assert not [line for line in plan.warnings if "floating-endpoint" in line]


def test_preview_names_the_way_to_avoid_the_reboots(tmp_path):
    (tmp_path / "talos-stacks.json").write_text("{}")
    floating = make_plan(raw(**FLOATING), patches=tmp_path / "patches")
    balanced = make_plan(raw(**FLOATING, apiServer={"loadBalancers": ["192.168.1.5"]}), patches=tmp_path / "patches")

    def hints(deployed, plan):
        change = StackChange(read_state(deployed_resources(deployed)), plan, PLATFORM)
        return [finding.hint for finding in check_excluded_endpoint(change)]

    (hint,) = hints(balanced, floating)
    assert "apiServer.loadBalancers" in hint and hints(balanced, balanced) == hints(floating, floating) == []


def test_patch_that_removes_the_exclusion_gets_a_warning(tmp_path):
    files = {"controlplane/80-etcd.yaml": document("EtcdMemberConfig", advertisedSubnets={"$patch": "delete"})}
    files["controlplane/81-etcd.yaml"] = document("EtcdMemberConfig", advertisedSubnets=["192.168.1.0/24"])
    errors, warnings = errors_and_warnings(tmp_path, files, **FLOATING)
    (line,) = (line for line in warnings if line.endswith("[floating-endpoint]"))
    assert not errors and "81-etcd.yaml" in line and 'add "!192.168.1.5/32"' in line


def test_patch_cannot_widen_exact_addresses(tmp_path):
    files = {"controlplane/80-etcd.yaml": document("EtcdMemberConfig", advertisedSubnets=["192.168.1.0/24"])}
    errors, _ = errors_and_warnings(tmp_path, files, network=NETWORK | {"exactAddresses": True})
    assert [line for line in errors if "network.exactAddresses does not reach" in line], errors
