"""The story of a bare-metal cluster that is upgraded while it runs an application, and then changes its members.

It has three control planes and a worker, imported machine secrets and a firewall. Its network is dual-stack, so etcd,
the VIP and the program use IPv6. The application is the lab's Ceph, whose replicas need time to catch up. The team's
hooks set a flag for each outage, and fail if two nodes would have it at once.
"""

import base64
import json
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import pytest
import yaml
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.machinery import generate_secrets, parse_configuration
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.pem import read_key
from talos_stacks.machinery.pki import client_certificate
from talos_stacks.simulator.rehearsal.replay import History
from tests.cli.raise_contract.support import UNAVOIDABLE
from tests.e2e.support import team_hooks
from tests.e2e.support.certificates import contains_pair, export_state, replace_client_certificates, talos_client_pair
from tests.e2e.support.killing import kill_and_recover
from tests.e2e.support.kubernetes_api import node_addresses, node_leftovers
from tests.e2e.support.rehearsal import Rehearsal, next_patch
from tests.e2e.support.time_limit import day_passes_at, install_clock
from tests.machinery.samples import secrets_yaml
from tests.versions import CONTRACT_1_14, CONTRACT_1_15, KUBERNETES, PREVIOUS_KUBERNETES

pytestmark = pytest.mark.stack

CONTROL_PLANES, WORKER = ["cp1", "cp2", "cp3"], "w1"
OLD = {"talos": CONTRACT_1_14["talos"], "kubernetes": PREVIOUS_KUBERNETES}
NEW = {"talos": CONTRACT_1_15["talos"], "kubernetes": KUBERNETES}
NETWORK = {
    "nodes": ["fd00:6::/64", "10.6.0.0/24"],
    "gateway": ["fe80::1", "10.6.0.1"],
    "vip": ["fd00:6::5", "10.6.0.5"],
    "interface": "eth0",
    "podSubnets": ["fd00:244::/56", "10.244.0.0/16"],
    "serviceSubnets": ["fd00:96::/112", "10.96.0.0/12"],
}
NEEDS_REBOOT = "machine: {{env: {{STEP: {}}}}}\n"
CHANGES = ("configuration", "node-cordoned", "installed", "reboot", "reset", "etcd-bootstrap")


def node(name):
    role, number = ("controlplane", 10 + int(name[-1])) if name.startswith("cp") else ("worker", 20 + int(name[-1]))
    disk = {"busPath": "/pci0000:00/0000:00:05.0/virtio2"}
    return {"name": name, "role": role, "address": [f"fd00:6::{number}", f"10.6.0.{number}"], "installDisk": disk}


def as_openssl_writes(secrets):
    """Convert secrets to forms that Talos cannot read: a PKCS#8 key, and text before a certificate."""
    pair = secrets["certs"]["k8s"]
    key = read_key(base64.b64decode(pair["key"]).decode())
    pair["key"] = base64.b64encode(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())).decode()
    pair["crt"] = base64.b64encode(b"Certificate:\n" + base64.b64decode(pair["crt"])).decode()
    return secrets


@pytest.fixture(scope="module")
def bundle():
    return generate_secrets("v1.13")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, bundle, lab_imports, fast_clock):
    """The file with the secrets is deleted after the first update, because the state has them."""
    lab = Rehearsal(tmp_path_factory.mktemp("upgrade"))
    install_clock(lab)
    secrets = lab.project / "secrets.yaml"
    secrets.write_text(yaml.safe_dump(as_openssl_writes(secrets_yaml(bundle))))
    lab.topology |= {
        "versions": OLD | {"contract": "v1.13"},
        "secrets": {"importFrom": secrets.name},
        "network": NETWORK,
        "firewall": {"talosApi": NETWORK["nodes"], "kubernetesApi": NETWORK["nodes"]},
        "imageFactory": "https://factory.example.net",
        "allowSchedulingOnControlPlanes": True,
        "rollout": {"healthChecks": ["rook-ceph"]},
        "nodes": [node(name) for name in (*CONTROL_PLANES, WORKER)],
    }
    lab.write()
    try:
        lab.start()
        with lab.confirming():
            lab.up()
        secrets.unlink()
        yield lab
    finally:
        lab.down()


@pytest.fixture(scope="module")
def kubeconfig(cluster):
    return cluster.kubeconfig()


@pytest.fixture
def hooks(cluster, monkeypatch):
    """Give the stack the team's hooks, which the test has yet to save."""
    monkeypatch.setenv("LAB_HOOKS", "run")
    cluster.topology["rollout"]["hooks"] = team_hooks.install(cluster)
    yield
    cluster.topology["rollout"].pop("hooks", None)
    cluster.write()
    assert not team_hooks.is_flag_set(cluster)


def outages(names, reason):
    return [call for name in names for call in (f"beforeNode {name} {reason}", f"afterNode {name} {reason} succeeded")]


@contextmanager
def application_keeps_running(cluster):
    """No node goes down without a drain, or before the replicas of the previous one have caught up."""
    since = len(cluster.journal())
    yield
    healthy = [entry["healthy"] for entry in cluster.journal()[since:] if entry["event"] == "redundancy"]
    assert (min(healthy), healthy[-1]) == (2, 3) and cluster.machines_with("pods-killed", since) == []


def assert_matches_files(cluster):
    status = json.loads(cluster.cli_result("status", "--output", "json").stdout)
    assert (status["todo"], status["findings"]) == ([], [])
    assert cluster.journal("violation") == []


def changes(cluster, since):
    return [(entry["event"], entry["machine"]) for entry in cluster.journal()[since:] if entry["event"] in CHANGES]


def installations(cluster, since):
    return [
        (entry["machine"], entry["version"]) for entry in cluster.journal()[since:] if entry["event"] == "installed"
    ]


def test_cluster_has_the_imported_secrets_and_answers_on_both_ip_families(cluster, kubeconfig, bundle):
    config = parse_configuration(cluster.configurations()["cp1"])
    assert (config.key_pair("machine", "ca"), config.key_pair("cluster", "ca")) == (bundle.os, bundle.k8s)
    assert f"server: https://[{NETWORK['vip'][0]}]:6443" in kubeconfig
    assert {entry["ip"] for entry in cluster.journal("vip-taken")} == set(NETWORK["vip"])
    expected = {node["name"]: sorted(node["address"]) for node in cluster.topology["nodes"]}
    assert cluster.call(node_addresses, kubeconfig) == expected


@pytest.mark.usefixtures("hooks")
def test_reverted_files_undo_an_upgrade_that_was_killed_in_its_first_reboot(cluster):
    """The node has booted the new config too, and leaves it in the reboot of its downgrade. The hooks go as well."""
    versions, patch = cluster.topology["versions"], cluster.project / "patches/all/90-reverted.yaml"
    before, start = dict(versions), len(cluster.journal())
    versions |= {"talos": next_patch(versions["talos"]), "kubernetes": NEW["kubernetes"]}
    cluster.save()
    patch.write_text(NEEDS_REBOOT.format("reverted"))
    with application_keeps_running(cluster):
        try:
            kill_and_recover(cluster, "reboot")
        finally:
            versions |= before
            del cluster.topology["rollout"]["hooks"]
            cluster.write()
            patch.unlink()
        (first,), since = cluster.machines_with("reboot", start), len(cluster.journal())
        assert team_hooks.is_flag_set(cluster)
        output = cluster.up()
    assert team_hooks.take_calls(cluster) == [
        "beforeRollout",
        f"beforeNode {first} upgrade",
        f"afterNode {first} upgrade interrupted",
        "afterRollout succeeded",
    ]
    assert "outside Pulumi" not in output
    assert installations(cluster, since) == [(first, before["talos"])]
    assert cluster.machines_with("reboot", since) == [first]
    assert_matches_files(cluster)


@pytest.mark.usefixtures("hooks")
def test_minor_upgrades_and_a_config_take_one_outage_for_each_node_across_a_time_limit(cluster, kubeconfig):
    since = len(cluster.journal())
    cluster.topology["versions"] |= NEW
    cluster.patch("all/91-upgraded.yaml", NEEDS_REBOOT.format("upgraded"))
    cluster.save()
    plan = cluster.plan()
    assert "team_hooks:on_event" in cluster.pulumi("preview")
    assert "beforeNode: python -m" in cluster.cli_result("preview").stdout
    assert team_hooks.take_calls(cluster) == []
    with application_keeps_running(cluster):
        with day_passes_at(cluster, "reboot"):
            stopped = cluster.cli_result("up", "--yes", "--stop-after", "2h")
        assert stopped.returncode == 3, stopped.stdout + stopped.stderr
        assert len(cluster.machines_with("reboot", since)) == 1
        assert not any(cluster.call(node_leftovers, kubeconfig).values())
        before_limit = team_hooks.take_calls(cluster)
        kill_and_recover(cluster, "reboot")
        assert "the hook afterNode is still owed" in cluster.cli("status", fails=True)
        cluster.up()

    order = cluster.machines_with("reboot", since)
    assert before_limit == ["beforeRollout", *outages(order[:1], "upgrade"), "afterRollout interrupted"]
    calls = team_hooks.take_calls(cluster)
    killed = [f"beforeNode {order[1]} upgrade", f"afterNode {order[1]} upgrade interrupted", "afterRollout interrupted"]
    assert calls[:5] == ["beforeRollout", *killed, "beforeRollout"]
    # The outage begins again if its node was still down.
    assert calls[5:] in ([*outages(order[first:], "upgrade"), "afterRollout succeeded"] for first in (1, 2))
    assert (sorted(order[:3]), order[3:]) == (CONTROL_PLANES, [WORKER])
    assert installations(cluster, since) == [(name, NEW["talos"]) for name in order]
    cluster.assert_kept(plan, since)
    history = History(cluster.journal(), since)
    assert history.drains == len(order)
    assert {machine.software.kubelet for machine in history.machines.values()} == {NEW["kubernetes"]}
    assert_matches_files(cluster)


@pytest.mark.usefixtures("hooks")
def test_plain_pulumi_waits_for_the_hooks_that_its_failed_update_owes(cluster):
    since, refusal = len(cluster.journal()), cluster.project / team_hooks.REFUSAL
    cluster.save()
    cluster.patch(patch := f"node/{WORKER}/92-refused.yaml", NEEDS_REBOOT.format("refused"))
    refusal.touch()
    try:
        output = cluster.up(fails=True)
    finally:
        refusal.unlink()
        (cluster.project / "patches" / patch).unlink()
    outage = [f"beforeNode {WORKER} reboot", f"afterNode {WORKER} reboot failed"]
    assert team_hooks.take_calls(cluster) == ["beforeRollout", *outage, "afterRollout failed"]
    assert "the hook beforeNode failed" in output and "has not been moved" not in output
    assert cluster.machines_with("reboot", since) == []


def test_no_control_plane_reboots_while_another_is_down_and_the_worker_changes_last(cluster):
    """With one step at a time, a node that waited for another in a hook would block the update."""
    since, patch = len(cluster.journal()), "node/cp1/92-guarded.yaml"
    cluster.topology["rollout"]["timeout"] = 15
    cluster.write()
    cluster.patch(patch, NEEDS_REBOOT.format("guarded"))
    cluster.power("cp3", "off")
    try:
        output = cluster.up(fails=True)
    finally:
        cluster.power("cp3", "on")
        (cluster.project / "patches" / patch).unlink()
        del cluster.topology["rollout"]["timeout"]
        cluster.write()
    assert "cp3" in output and changes(cluster, since) == []

    cluster.patch("all/92-live.yaml", "machine: {sysctls: {vm.swappiness: '17'}}\n")
    cluster.up("--parallel", "1")
    events, order = zip(*changes(cluster, since), strict=True)
    assert set(events) == {"configuration"} and (sorted(order[:3]), order[3:]) == (CONTROL_PLANES, (WORKER,))
    assert_matches_files(cluster)


def test_expired_client_certificates_are_renewed_without_changing_a_node(cluster, bundle):
    issued = datetime.now(UTC) - timedelta(days=366)
    expired = client_certificate(bundle.os, now=issued)
    administrator = client_certificate(bundle.k8s, "system:masters", "admin", now=issued)
    replace_client_certificates(cluster, expired, administrator)
    since = len(cluster.journal())
    assert "client certificate in the state" in cluster.up()
    assert changes(cluster, since) == []
    state, next_year = export_state(cluster), datetime.now(UTC) + timedelta(days=364)
    assert certificate_expiry(talos_client_pair(state).crt) > next_year
    assert certificate_expiry(Identity.of(cluster.kubeconfig()).crt.decode()) > next_year
    resources = json.loads(state)["deployment"]["resources"]
    for pair in (expired, administrator):
        assert [resource["urn"] for resource in resources if contains_pair(resource, pair)] == []


def test_raised_contract_restarts_neither_a_node_nor_etcd(cluster):
    """The contract goes as far as the nodes' Talos allows."""
    since = len(cluster.journal())
    cluster.cli("raise-contract", "--yes", *UNAVOIDABLE)
    if cluster.topology["versions"]["talos"] == NEW["talos"]:
        cluster.cli("raise-contract", "--yes")
    stack_file = yaml.safe_load((cluster.project / "Pulumi.lab.yaml").read_text())
    cluster.topology = stack_file["config"]["talos-stacks:cluster"]
    versions = cluster.topology["versions"]
    assert versions["talos"].startswith(versions["contract"])
    assert f"contract v1.13 to {versions['contract']}, as proven by" in cluster.up()
    assert all("kind: KubeletConfig" in text for text in cluster.configurations().values())
    assert cluster.machines_with("reboot", since) == cluster.machines_with("etcd-down", since) == []
    assert_matches_files(cluster)


@pytest.mark.usefixtures("hooks")
def test_new_nodes_join_through_the_firewall_before_the_old_ones_retire_despite_a_kill(cluster, kubeconfig):
    """The other steps name the nodes that retire here, so this one comes last."""
    since = len(cluster.journal())
    cluster.topology["nodes"] += [node("cp4"), node("w2")]
    cluster.node("cp1")["retire"] = cluster.node(WORKER)["retire"] = True
    cluster.save()
    with application_keeps_running(cluster):
        kill_and_recover(cluster, "etcd-left")
        cluster.up()
    entries = (entry for entry in cluster.journal()[since:] if entry["event"] in ("etcd-voting", "reset", "etcd-left"))
    steps = [(entry["event"], entry.get("member") or entry["machine"]) for entry in entries]
    calls = team_hooks.take_calls(cluster)
    assert {"beforeNode cp1 remove", *outages([WORKER], "remove")} <= {*calls} and calls[-1] == "afterRollout succeeded"
    steps.remove(("reset", WORKER))
    assert steps == [("etcd-voting", "cp4"), ("reset", "cp1"), ("etcd-left", "cp1")]
    assert cluster.call(node_leftovers, kubeconfig) == {name: [] for name in ("cp2", "cp3", "cp4", "w2")}
    assert cluster.steps() == {} and cluster.journal("violation") == []
