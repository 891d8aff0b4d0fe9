"""Traffic that is blocked when a patch adds or changes firewall rules."""

from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig.ingress import Ingress
from talos_stacks.topology import TopologyError, load
from tests.machineconfig.stacks import DUAL, errors_and_warnings, raw

pytestmark = pytest.mark.slow

ACTION = "apiVersion: v1alpha1\nkind: NetworkDefaultActionConfig\ningress: %s\n"
RULE = (
    "apiVersion: v1alpha1\nkind: NetworkRuleConfig\nname: %s\nportSelector: {ports: [%s], protocol: %s}\n"
    "ingress: [{subnet: %s}]\n"
)
NODES = "192.168.1.0/24"
OPEN = (
    RULE % ("api", "50000-50001", "tcp", NODES),
    RULE % ("cluster", "2379-2380, 6443, 10250", "tcp", NODES),
)
FIREWALL: dict[str, Any] = {"firewall": {"talosApi": "10.1.0.0/16"}}


def refused(folder: Path, *texts: str, **changes: Any) -> tuple[str, ...]:
    return errors_and_warnings(folder, {"controlplane/70-x.yaml.j2": "---\n".join(texts)}, **changes)[0]


def test_default_block_without_rules_lists_blocked_traffic(tmp_path: Path) -> None:
    (line,) = refused(tmp_path, ACTION % "block", network__cni="flannel")
    assert line.startswith(
        "patches/controlplane/70-x.yaml.j2:3 (cp1): the default action blocks operators (including talos-stacks)"
        " from the Talos API (50000/tcp), w1 from trustd (50001/tcp), w1 from the Kubernetes API (6443/tcp),"
        " w1 from the pod network (4789/udp), because no rule allows it; use the firewall section of the stack file"
    )


def test_default_block_with_all_required_rules_passes(tmp_path: Path) -> None:
    assert refused(tmp_path, ACTION % "block", *OPEN) == ()


def test_pod_network_rule_must_cover_both_ip_families(tmp_path: Path) -> None:
    pods = RULE % ("pods", "4789", "udp", "%s")
    changes = {**DUAL, "firewall": None, "network__cni": "flannel"}
    (line,) = refused(tmp_path, ACTION % "block", *OPEN, pods % NODES, **changes)
    assert "NetworkRuleConfig/pods blocks w1 from the pod network (4789/udp)" in line
    both = (pods % NODES).replace("}]", "}, {subnet: 'fd00:1::/64'}]")
    assert refused(tmp_path, ACTION % "block", *OPEN, both, **changes) == ()


def test_control_planes_must_reach_each_others_etcd(tmp_path: Path) -> None:
    control_planes = [
        {"name": f"cp{number}", "role": "controlplane", "address": f"192.168.1.12{number}", "cores": 4, "memory": 8192}
        for number in range(1, 4)
    ]
    narrow = RULE % ("etcd", "2379-2380", "tcp", "192.168.1.121/32")
    rest = RULE % ("cluster", "6443, 10250", "tcp", NODES)
    lines = refused(tmp_path, ACTION % "block", OPEN[0], rest, narrow, nodes=control_planes)
    assert any("(cp1): NetworkRuleConfig/etcd blocks cp2 and cp3 from etcd (2379-2380/tcp)" in line for line in lines)
    assert any("(cp2): NetworkRuleConfig/etcd blocks cp3 from etcd (2379-2380/tcp)" in line for line in lines)


def test_except_subnet_counts_as_blocked(tmp_path: Path) -> None:
    api = (RULE % ("cluster", "2379-2380, 6443, 10250", "tcp", NODES)).replace("24}", "24, except: 192.168.1.122/32}")
    (line,) = refused(tmp_path, ACTION % "block", OPEN[0], api)
    assert "NetworkRuleConfig/cluster blocks w1 from the Kubernetes API (6443/tcp)" in line


@pytest.mark.parametrize("ports", ["1-65535", "32768-60999", "40000-41000"])
@pytest.mark.parametrize("protocol", ["udp", "tcp"])
def test_ephemeral_port_rule_is_rejected_with_default_accept(ports: str, protocol: str, tmp_path: Path) -> None:
    lines = refused(tmp_path, RULE % ("wide", ports, protocol, NODES))
    assert f"drops replies to the node's outgoing {protocol.upper()} connections (such as DNS, NTP and" in lines[0]


@pytest.mark.parametrize(
    "texts",
    [
        (RULE % ("wide", "1-65535", "udp", "0.0.0.0/0"),),
        (RULE % ("node-ports", "30000-32767", "tcp", "10.0.0.0/8"),),
        (RULE % ("wireguard", "51820", "udp", "10.0.0.0/8"),),
        (ACTION % "block", *OPEN, RULE % ("wide", "1-65535", "udp", NODES)),
    ],
)
def test_rule_that_drops_no_replies_passes(texts: tuple[str, ...], tmp_path: Path) -> None:
    assert refused(tmp_path, *texts) == ()


def test_rule_closes_its_ports_with_default_accept(tmp_path: Path) -> None:
    (line,) = refused(tmp_path, RULE % ("kubernetes", "6443", "tcp", "192.168.1.121/32"))
    assert "NetworkRuleConfig/kubernetes blocks w1 from the Kubernetes API (6443/tcp)" in line


def test_stack_firewall_passes_until_a_patch_narrows_it(tmp_path: Path) -> None:
    assert errors_and_warnings(tmp_path, {}, **FIREWALL)[0] == ()
    files = {"node/cp1/70-x.yaml": RULE % ("talos-api", "50000", "tcp", NODES)}
    (line,) = errors_and_warnings(tmp_path, files, **FIREWALL)[0]
    assert line.startswith(
        "patches/node/cp1/70-x.yaml:5 (cp1): NetworkRuleConfig/talos-api blocks operators in 10.1.0.0"
    )


def test_deleting_a_stack_firewall_rule_is_rejected(tmp_path: Path) -> None:
    delete = "apiVersion: v1alpha1\nkind: NetworkRuleConfig\nname: talos-api\n$patch: delete\n"
    line, lost_key = errors_and_warnings(tmp_path, {"node/cp1/70-x.yaml": delete}, **FIREWALL)[0]
    assert lost_key.startswith("patches/node/cp1/70-x.yaml (cp1): stack key firewall.talosApi does not reach")
    assert "the default action blocks operators in 10.1.0.0/16 from the Talos API (50000/tcp)" in line


def test_kubespan_traffic_bypasses_the_firewall(tmp_path: Path) -> None:
    span = "apiVersion: v1alpha1\nkind: KubeSpanConfig\nenabled: true\n"
    (line,) = refused(tmp_path, ACTION % "block", span)
    assert "blocks operators (including talos-stacks) from the Talos API (50000/tcp), because no rule" in line


def test_secret_subnets_are_not_checked(tmp_path: Path) -> None:
    rule = RULE % ("api", "50000", "tcp", "{{ secret('net') | flow }}")
    assert refused(tmp_path, ACTION % "block", rule) == ()


def with_workload(**workload: Any) -> dict[str, Any]:
    return {"firewall": FIREWALL["firewall"] | {"workloads": {"web": workload}}}


def test_workload_ports_are_open_to_the_cluster_and_their_sources() -> None:
    topology = load(raw(**with_workload(tcp=["https", 81, "8000-8100"], udp=[53], sources="10.9.0.0/24")))
    *_, tcp, udp = Ingress(topology, topology.workers[0]).rules
    assert (tcp.ports, udp.ports, udp.protocol) == ((443, 81, "8000-8100"), (53,), "udp")
    assert [*map(str, tcp.subnets)] == [NODES, "10.244.0.0/16", "10.9.0.0/24"]


@pytest.mark.parametrize(
    ("ports", "problem"),
    [
        *(([port], "is not a port") for port in (0, 65536, "90-80", "htps", True)),
        (["node-ports", 30080], "has port 30080 twice"),
        (["1024-4000"], "includes port 2379"),
        ([], "has no ports"),
    ],
)
def test_invalid_workload_ports_are_rejected(ports: list[object], problem: str) -> None:
    with pytest.raises(TopologyError, match=problem):
        load(raw(**with_workload(tcp=ports)))


@pytest.mark.parametrize(
    ("port", "warns"), [("https", True), ("node-ports", False), ("29000-33000", False), (32400, True)]
)
def test_load_balancers_need_every_node_port(tmp_path: Path, port: object, warns: bool) -> None:
    files = {"all/70-x.yaml": "cluster: {externalCloudProvider: {enabled: true}}\n"}
    errors, warnings = errors_and_warnings(tmp_path, files, network__cni="flannel", **with_workload(tcp=[port]))
    assert not errors and any("tcp: [node-ports]" in line for line in warnings) == warns


@pytest.mark.parametrize("runs_pods", [False, True])
def test_control_planes_need_node_ports_only_as_backends(tmp_path: Path, runs_pods: bool) -> None:
    files = {
        "all/70-x.yaml": "cluster: {externalCloudProvider: {enabled: true}}\n",
        "worker/70-x.yaml": RULE % ("services", "30000-32767", "tcp", NODES),
    }
    stack = FIREWALL | {"allowSchedulingOnControlPlanes": runs_pods}
    errors, warnings = errors_and_warnings(tmp_path, files, network__cni="flannel", **stack)
    assert not errors and any("tcp: [node-ports]" in line for line in warnings) == runs_pods
