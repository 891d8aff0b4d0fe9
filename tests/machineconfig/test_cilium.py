"""The firewall, the security groups and the checks follow the settings in cilium-config."""

import json
import re

import pytest
import yaml

from talos_stacks.machineconfig.cilium import CiliumSettings
from talos_stacks.machineconfig.firewall import RuleSet, network_span
from tests.machineconfig.cilium_stacks import (
    DEFAULT_POOL,
    FIREWALL,
    GENEVE,
    HUBBLE,
    IPSEC,
    NATIVE,
    WIREGUARD,
    cilium_config,
    plan_with_cilium,
    plan_with_files,
)
from tests.topology.stacks import valid

pytestmark = pytest.mark.slow

NODE, POD, OUTSIDE = "10.9.0.11", "10.244.1.5", "198.51.100.1"
MASQUERADE = {"enable_bpf_masquerade": "true"}


def firewall_of(plan):
    return RuleSet.of(plan.final_config(plan.topology.node("w")).configuration)


def accepts(plan, client, port):
    number, protocol = port.split("/")
    return firewall_of(plan).accepts(network_span(client), int(number), protocol)


def cilium_warnings(plan):
    return [str(finding) for finding in plan.warned if finding.check.startswith("cilium-")]


@pytest.mark.parametrize(
    ("settings", "client", "port"),
    [
        (GENEVE, NODE, "6081/udp"),
        ({"tunnel": "geneve"}, NODE, "6081/udp"),
        ({"tunnel_port": "8473"}, NODE, "8473/udp"),
        (WIREGUARD, NODE, "51871/udp"),
        (NATIVE | GENEVE | {"bpf_lb_dsr_dispatch": "geneve"}, NODE, "6081/udp"),
        (NATIVE | GENEVE | {"enable_egress_gateway": "true"}, NODE, "6081/udp"),
        ({"cluster_health_port": "4241"}, NODE, "4241/tcp"),
        ({"mesh_auth_mutual_enabled": "true"}, NODE, "4250/tcp"),
        (HUBBLE, POD, "4244/tcp"),
        (None, POD, "4244/tcp"),
        ({"prometheus_serve_addr": ":9962"}, POD, "9962/tcp"),
        ({"hubble_metrics_server": ":9965", "operator_prometheus_serve_addr": ":9963"}, POD, "9963/tcp"),
    ],
)
def test_firewall_opens_the_port_of_a_setting_to_the_cluster_only(tmp_path, settings, client, port):
    plan = plan_with_cilium(tmp_path, settings)
    assert accepts(plan, client, port) and not accepts(plan, OUTSIDE, port)
    assert accepts(plan, NODE, "8472/udp"), "running pods may still use the default tunnel"
    assert cilium_warnings(plan) == []


@pytest.mark.parametrize("settings", [{}, NATIVE, {"operator_prometheus_serve_addr": ":9963"}])
def test_settings_that_need_no_other_port_add_no_rule(tmp_path, settings):
    names = [rule.title.partition("/")[2] for rule in firewall_of(plan_with_cilium(tmp_path, settings)).rules]
    assert names == ["talos-api", "kubelet", "pod-network-vxlan", "pod-network-health"]


def test_port_in_workloads_gets_no_second_rule(tmp_path):
    changes = {"firewall": FIREWALL["firewall"] | {"workloads": {"own": {"tcp": [4244, "9960-9970"]}}}}
    plan = plan_with_cilium(tmp_path, HUBBLE | {"prometheus_serve_addr": ":9962"}, changes)
    assert not [rule for rule in firewall_of(plan).rules if "cilium" in rule.title]


MANIFEST = json.dumps(cilium_config(**WIREGUARD))
AS_FIELD = json.dumps({"cluster": {"inlineManifests": [{"name": "cni", "contents": MANIFEST}]}})
INLINE = {"apiVersion": "v1alpha1", "kind": "KubeInlineManifestConfig", "name": "cni"}


@pytest.mark.parametrize(
    ("form", "patches", "is_open"),
    [
        ("fields", [AS_FIELD], True),
        ("documents", [json.dumps(INLINE | {"manifest": MANIFEST})], True),
        ("documents", [json.dumps(INLINE | {"manifest": MANIFEST}), json.dumps(INLINE | {"$patch": "delete"})], False),
    ],
)
def test_inline_manifest_of_a_control_plane_decides_the_rules_of_a_worker(tmp_path, form, patches, is_open):
    files = {f"node/cp/7{number}-cni.yaml": text for number, text in enumerate(patches)}
    plan = plan_with_cilium(tmp_path, None, files=files, form=form)
    assert accepts(plan, NODE, "51871/udp") is is_open
    assert (plan.cilium is not None) is is_open


def test_chart_that_is_only_for_the_bootstrap_decides_the_rules(tmp_path):
    plan = plan_with_cilium(tmp_path, WIREGUARD, FIREWALL | {"manifests.bootstrapOnly": ["cilium"]})
    assert accepts(plan, NODE, "51871/udp") and plan.cilium.has_wireguard


def test_cni_ports_that_lack_a_port_get_a_hint_that_works(tmp_path):
    plan = plan_with_cilium(tmp_path, GENEVE | WIREGUARD, FIREWALL | {"network.cniPorts": {"udp": [8472]}})
    (warning,) = cilium_warnings(plan)
    assert "(cp, w): Cilium needs 6081/udp (Geneve), 51871/udp (WireGuard) and 4240/tcp (health checks)" in warning
    advice = yaml.safe_load(re.search("set `(.*)`", warning)[1])
    assert cilium_warnings(plan_with_cilium(tmp_path, GENEVE | WIREGUARD, FIREWALL | advice)) == []


def test_firewall_from_a_patch_is_compared_too(tmp_path):
    rule = {"apiVersion": "v1alpha1", "kind": "NetworkRuleConfig", "name": "a", "ingress": [{"subnet": "10.1.0.0/16"}]}
    files = {"node/w/70-rule.yaml": json.dumps(rule | {"portSelector": {"ports": [6081], "protocol": "udp"}})}
    (warning,) = cilium_warnings(plan_with_cilium(tmp_path, GENEVE, {}, files))
    assert "(w): Cilium needs 6081/udp" in warning and "NetworkRuleConfig" in warning


@pytest.mark.parametrize(
    ("settings", "fix", "corrected"),
    [
        (IPSEC, "`encryption.type: wireguard`", WIREGUARD),
        (MASQUERADE, "`bpf.hostLegacyRouting: true`", MASQUERADE | {"enable_host_legacy_routing": "true"}),
        ({"enable_ipv4_masquerade": "false"}, "`bpf.hostLegacyRouting: true`", {"enable_ipv4_masquerade": "true"}),
        (DEFAULT_POOL, "`ipam.mode: kubernetes`", DEFAULT_POOL | {"cluster_pool_ipv4_cidr": "10.244.0.0/17"}),
        (NATIVE | {"ipv4_native_routing_cidr": "10.42.0.0/16"}, "`ipv4NativeRoutingCIDR: 10.244.0.0/16`", NATIVE),
        (NATIVE | {"auto_direct_node_routes": "false"}, "`autoDirectNodeRoutes: true`", NATIVE),
        ({"kube_proxy_replacement": "false"}, "`kubeProxyReplacement: true`", {}),
    ],
)
def test_setting_that_no_port_can_help_gets_a_warning_with_its_fix(tmp_path, settings, fix, corrected):
    (warning,) = cilium_warnings(plan_with_cilium(tmp_path, settings))
    assert warning.startswith("patches/manifests/cilium/config.yaml:1") and fix in warning
    assert cilium_warnings(plan_with_cilium(tmp_path, corrected)) == []


@pytest.mark.parametrize("key", ["enable_ingress_controller", "enable_gateway_api"])
def test_ingress_and_gateway_need_a_workload_port(tmp_path, key):
    (warning,) = cilium_warnings(plan_with_cilium(tmp_path, {key: "true"}))
    assert "`ingress: { tcp: [80, 443]" in warning
    opened = {"firewall": FIREWALL["firewall"] | {"workloads": {"web": {"tcp": ["https"]}}}}
    assert cilium_warnings(plan_with_cilium(tmp_path, {key: "true"}, opened)) == []


NO_FORWARDING = {
    "fields": "machine: {features: {hostDNS: {forwardKubeDNSToHost: false}}}",
    "documents": "{apiVersion: v1alpha1, kind: ResolverConfig, hostDNS: {enabled: true, forwardKubeDNSToHost: false}}",
}


@pytest.mark.parametrize("form", NO_FORWARDING)
def test_bpf_masquerading_works_if_coredns_does_not_ask_talos(tmp_path, form):
    assert len(cilium_warnings(plan_with_cilium(tmp_path, MASQUERADE, {}, form=form))) == 1
    files = {"all/70-dns.yaml": NO_FORWARDING[form]}
    assert cilium_warnings(plan_with_cilium(tmp_path, MASQUERADE, {}, files, form)) == []


def test_stack_without_a_firewall_blocks_nothing(tmp_path):
    settings = IPSEC | GENEVE | HUBBLE | {"enable_gateway_api": "true"}
    assert cilium_warnings(plan_with_cilium(tmp_path, settings, {})) == []


@pytest.mark.parametrize("routes_pods", [False, True])
def test_native_routing_on_openstack_needs_routes_pods(tmp_path, routes_pods):
    raw = valid("openstack") | {"manifests": {"folders": ["cilium"]}}
    raw["network"]["cni"] = "none"
    raw["platform"]["routesPods"] = routes_pods
    plan = plan_with_files(tmp_path, raw, {"manifests/cilium/a.yaml": json.dumps(cilium_config(**NATIVE, **IPSEC))})
    assert ["`platform.routesPods: true`" in warning for warning in cilium_warnings(plan)] == [True] * (not routes_pods)


@pytest.mark.parametrize("value", [None, [], {"a": 1}, "", "0", "65536", "9" * 5000, "²", "no network"])
def test_unreadable_values_count_as_the_defaults(value):
    keys = ("tunnel_port", "tunnel_protocol", "enable_wireguard", "cluster_pool_ipv4_cidr", "prometheus_serve_addr")
    cilium = CiliumSettings.of(cilium_config(ipam="cluster-pool", **dict.fromkeys(keys, value)))
    assert [port.number for port in cilium.node_ports] == [8472, 4240]
    assert not cilium.pools_outside(()) and not cilium.metrics_ports
