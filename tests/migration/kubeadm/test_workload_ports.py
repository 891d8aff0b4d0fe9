"""The preflight compares the ports of Services and pods with the security groups and the firewall."""

import json
from datetime import UTC, datetime
from typing import Any

import pytest

from talos_stacks.machinery.releases.compatibility import MIGRATION_TALOS
from talos_stacks.migration.kubeadm.objects import read_texts
from talos_stacks.migration.kubeadm.preflight import MigrationTarget, preflight, repeated_findings
from talos_stacks.topology import load
from tests.e2e.support.rehearsal import example_topology
from tests.migration.kubeadm.clusters import configuration
from tests.migration.kubeadm.openstack import ID, SERVICE
from tests.topology.stacks import valid

GROUP = f"{ID}94"
FIREWALL = {"talosApi": ["10.0.0.0/8"]}
OPEN_FIREWALL = FIREWALL | {"workloads": {"balancers": {"tcp": ["node-ports"]}}}


def problems(stack: Any, *objects: object) -> list[str]:
    now = datetime.now(UTC)
    target = MigrationTarget.of(load(stack), now) if stack else MigrationTarget(MIGRATION_TALOS, now)
    texts = {f"{number}.yaml": json.dumps(item) for number, item in enumerate(objects)}
    report = preflight(read_texts({"kubeadm.yaml": configuration(), **texts}), target, {})
    matches = (item for item in report.findings if item.check in ("service-ports", "host-ports"))
    return [f"{item.severity}: {item.message}" for item in matches]


def on_openstack(**platform: object) -> Any:
    stack = example_topology("takeover")
    stack["platform"] |= platform
    return stack


def daemon_set(name: str, **pod: object) -> dict[str, Any]:
    return {"kind": "DaemonSet", "metadata": {"namespace": "apps", "name": name}, "spec": {"template": {"spec": pod}}}


def test_node_ports_are_named_before_there_is_a_stack() -> None:
    assert problems(None, SERVICE) == ["warning: the NodePorts of shop/ingress must be open on the Talos workers"]


def test_node_port_without_a_security_group_blocks() -> None:
    assert problems(on_openstack(), SERVICE) == [
        "error: has the NodePort 30443/tcp, which no security group of the Talos workers admits"
    ]
    assert problems(on_openstack() | {"firewall": OPEN_FIREWALL}, SERVICE) == []


@pytest.mark.parametrize(
    ("rule", "is_open"),
    [
        ({}, True),
        ({"protocol": "6"}, True),
        ({"protocol": None, "port_range_min": None, "port_range_max": None}, True),
        ({"protocol": "udp"}, False),
        ({"port_range_max": 30442}, False),
        ({"direction": "egress"}, False),
        ({"ethertype": "IPv6"}, False),
        ({"remote_group_id": GROUP}, False),
    ],
)
def test_node_port_is_compared_with_the_rules(rule: dict[str, Any], is_open: bool) -> None:
    usual = {"direction": "ingress", "ethertype": "IPv4", "protocol": "tcp"}
    usual_range = {"port_range_min": 30000, "port_range_max": 32767}
    group = {"kind": "SecurityGroup", "id": GROUP, "security_group_rules": [usual | usual_range | rule]}
    assert (problems(on_openstack(securityGroups=[GROUP]), SERVICE, group) == []) is is_open


def test_what_could_not_be_read_has_not_passed() -> None:
    (problem,) = problems(on_openstack(securityGroups=[GROUP]), SERVICE)
    assert problem.startswith("unknown: ") and GROUP in problem
    assert problems(on_openstack()) == ["unknown: no Services were provided"]


def test_health_check_and_udp_ports_count() -> None:
    spec = {"ports": [{"nodePort": 30053, "protocol": "UDP"}], "healthCheckNodePort": 31000}
    (problem,) = problems(on_openstack(), SERVICE | {"spec": spec})
    assert "30053/udp and 31000/tcp" in problem


def test_firewall_blocks_node_ports_unless_cilium_replaces_kube_proxy() -> None:
    stack, cilium = valid("kubeadm"), daemon_set("cilium")
    assert problems(stack, SERVICE) == []
    assert problems(stack | {"firewall": FIREWALL}, SERVICE, cilium) == []
    assert problems(stack | {"firewall": FIREWALL}, SERVICE, cilium, daemon_set("kube-proxy")) == [
        "error: has the NodePort 30443/tcp, which the firewall of the Talos nodes blocks"
    ]


@pytest.mark.parametrize(("key", "host_network"), [("hostPort", False), ("containerPort", True)])
def test_closed_host_port_is_a_warning(key: str, host_network: bool) -> None:
    ingress = daemon_set("nginx", hostNetwork=host_network, containers=[{"ports": [{key: 443}]}])
    (problem,) = problems(on_openstack(), ingress, {"kind": "ServiceList"})
    assert problem.startswith("warning: listens on 443/tcp")


def test_node_port_that_appears_during_a_pause_blocks_the_next_step() -> None:
    objects = read_texts({"kubeadm.yaml": configuration(), "service.yaml": json.dumps(SERVICE)})
    findings = repeated_findings(objects, MigrationTarget.of(load(on_openstack()), datetime.now(UTC)), {})
    assert "service-ports" in [finding.check for finding in findings]


@pytest.mark.parametrize(("namespace", "warns"), [("apps", True), ("kube-system", False)])
def test_host_port_behind_the_firewall_is_a_warning_outside_kube_system(namespace: str, warns: bool) -> None:
    ingress = daemon_set("nginx", containers=[{"ports": [{"hostPort": 443}]}])
    ingress["metadata"]["namespace"] = namespace
    found = problems(valid("kubeadm") | {"firewall": FIREWALL}, ingress, {"kind": "ServiceList"})
    assert [problem.startswith("warning: listens on 443/tcp") for problem in found] == [True] * warns


def test_firewall_rule_for_tcp_does_not_open_a_udp_port() -> None:
    service = SERVICE | {"spec": {"ports": [{"nodePort": 30053, "protocol": "UDP"}]}}
    assert problems(valid("kubeadm") | {"firewall": OPEN_FIREWALL}, service) == [
        "error: has the NodePort 30053/udp, which the firewall of the Talos nodes blocks"
    ]
