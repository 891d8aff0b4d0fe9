"""What `transcribe` and the preflight make of Cilium's settings, of Longhorn and of the Proxmox CSI driver."""

import json
from datetime import UTC, datetime

import pytest
import yaml

from talos_stacks.migration.kubeadm.objects import read_texts
from talos_stacks.migration.kubeadm.preflight import MigrationTarget, preflight
from talos_stacks.topology import load
from tests.e2e.support.rehearsal import example_topology
from tests.machineconfig.cilium_stacks import DEFAULT_POOL, GENEVE, IPSEC, NATIVE, WIREGUARD, cilium_config
from tests.migration.kubeadm.clusters import configuration, converted
from tests.topology.stacks import valid

AGENT = {"kind": "DaemonSet", "metadata": {"name": "cilium", "namespace": "kube-system"}}
FIREWALL = {"talosApi": "192.168.1.0/24"}
ZONE = "topology.kubernetes.io/zone"


def transcribe(*documents):
    result = converted(configuration(), *map(json.dumps, documents))
    stack = yaml.safe_load(result.files["Pulumi.corp.yaml"])["config"]["talos-stacks:cluster"]
    return stack, "\n".join(map(str, result.changed))


def findings(check, stack, *documents):
    texts = {f"{number}.yaml": json.dumps(document) for number, document in enumerate(documents)}
    target = MigrationTarget.of(load(stack), datetime.now(UTC))
    report = preflight(read_texts({"kubeadm.yaml": configuration(), **texts}), target, {})
    return [f"{problem.severity} {problem}" for problem in report.findings if problem.check == check]


def with_firewall(firewall=FIREWALL, **network):
    stack = valid("kubeadm") | {"firewall": firewall}
    stack["network"] |= {"cni": "none", **network}
    return stack


@pytest.mark.parametrize(("settings", "port"), [(GENEVE, "6081/udp"), (WIREGUARD, "51871/udp")])
def test_closed_port_blocks_the_migration_and_transcribe_opens_it(settings, port):
    documents = (AGENT, cilium_config(**settings))
    (finding,) = findings("cilium-traffic", with_firewall(), *documents)
    assert finding.startswith("error") and port in finding
    ports = transcribe(*documents)[0]["network"]["cniPorts"]
    assert findings("cilium-traffic", with_firewall(cniPorts=ports), *documents) == []
    assert findings("cilium-traffic", valid("kubeadm"), *documents) == []


def test_default_settings_need_no_key():
    assert "cniPorts" not in transcribe(AGENT, cilium_config())[0]["network"]
    assert findings("cilium-traffic", with_firewall(), AGENT, cilium_config()) == []


def test_settings_that_were_not_provided_are_unknown():
    (finding,) = findings("cilium-traffic", with_firewall(), AGENT)
    assert finding.startswith("unknown")


@pytest.mark.parametrize(("settings", "word"), [(IPSEC, "ESP"), (DEFAULT_POOL, "10.0.0.0/8"), (NATIVE, "routesPods")])
def test_setting_that_no_port_can_help_is_reported_by_both(settings, word):
    documents = (AGENT, cilium_config(**settings))
    stack = example_topology("takeover") if settings is NATIVE else with_firewall()
    (finding,) = findings("cilium-traffic", stack, *documents)
    assert finding.startswith("error") and word in finding
    assert word in transcribe(*documents)[1]


def test_pool_that_the_firewall_admits_passes():
    firewall = FIREWALL | {"kubernetesApi": "10.0.0.0/8", "kubelet": "10.0.0.0/8"}
    assert findings("cilium-traffic", with_firewall(firewall), AGENT, cilium_config(**DEFAULT_POOL)) == []


def longhorn(*paths):
    volumes = [{"name": str(number), "hostPath": {"path": path}} for number, path in enumerate(paths)]
    metadata = {"name": "longhorn-manager", "namespace": "longhorn-system"}
    return {"kind": "DaemonSet", "metadata": metadata, "spec": {"template": {"spec": {"volumes": volumes}}}}


def test_talos_has_the_folders_of_longhorn_but_not_every_file_in_them():
    (finding,) = findings("host-path", valid("kubeadm"), longhorn("/boot/", "/etc/", "/etc/iscsi"))
    assert "/etc/iscsi" in finding


def test_needs_of_longhorn_are_named_until_the_stack_has_them():
    stack = valid("kubeadm")
    (finding,) = findings("longhorn", stack, longhorn())
    for text in (finding, transcribe(longhorn())[1]):
        assert all(need in text for need in ("iscsi-tools", "util-linux-tools", "data volume"))
    stack["images"] = {"default": {"extensions": ["siderolabs/iscsi-tools", "siderolabs/util-linux-tools"]}}
    stack["platform"]["volumes"] = {"longhorn": {"disk": "data", "minSize": "10GiB"}}
    stack["nodes"][-1]["disks"] = {"data": {"serial": "D1"}}
    assert findings("longhorn", stack, longhorn()) == []


def node_in_zone(zone):
    labels = {ZONE: zone, "node-role.kubernetes.io/control-plane": ""}
    status = {"addresses": [{"type": "InternalIP", "address": "192.168.1.11"}]}
    return {"kind": "Node", "metadata": {"name": "master-1", "labels": labels}, "status": status}


def test_zone_that_the_user_has_set_is_reported():
    assert "the Talos node inherits this label" in transcribe(node_in_zone("pve7"))[1]


def test_zone_must_be_the_host_of_the_vm_for_the_proxmox_driver():
    stack, platform = valid("kubeadm"), example_topology("homelab")["platform"]
    stack["platform"] = platform
    stack["network"].pop("interface")
    for node in stack["nodes"]:
        del node["installDisk"]
        node |= {"cores": 2, "memory": 4096}
    stack["nodes"][-1] |= {"name": "worker-1", "address": "192.168.1.124"}
    driver = {"kind": "CSIDriver", "metadata": {"name": "csi.proxmox.sinextra.dev"}}
    (finding,) = findings("proxmox-zone", stack, driver, node_in_zone("pve7"))
    assert f"cp-1 gets the zone pve7 but runs on {platform['host']}" in finding
    assert findings("proxmox-zone", stack, driver, node_in_zone(platform["host"])) == []
    assert findings("proxmox-zone", stack, node_in_zone("pve7")) == []
