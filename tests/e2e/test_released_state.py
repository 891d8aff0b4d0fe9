"""The program takes over a running cluster from the state that the last release wrote, and disrupts no node.

tests/compatibility/test_released_states.py previews every stack of every release.
"""

import json
import sys
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import pytest
import yaml

from talos_stacks.core import tokens
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.pki import client_certificate
from talos_stacks.machinery.secrets import from_properties
from talos_stacks.state import StateIndex
from tests.compatibility.releases import FORMAT_3, FORMAT_4, FORMAT_5, RELEASES, since, unpack
from tests.e2e.support.certificates import export_state, replace_client_certificates, talos_client_pair
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.talos_api import apply_configs
from tests.waiting import eventually

pytestmark = pytest.mark.stack

DISRUPTIONS = {"boot", "etcd-bootstrap", "etcd-down", "etcd-left", "installed", "reboot", "reset", "wiped"}


@contextmanager
def running_cluster(release, folder):
    """Start a lab with the files and the state of a release's stack ``lab``, and with machines that match them."""
    stored = unpack(release, folder / "stored")
    lab, file = Rehearsal(folder, "lab", stored / "project"), stored / "states/lab.json"
    try:
        lab.start()
        state = json.loads(file.read_text())
        salt = yaml.safe_load((lab.run.project / "Pulumi.lab.yaml").read_text())["encryptionsalt"]
        state["deployment"]["secrets_providers"]["state"]["salt"] = salt
        file.write_text(json.dumps(state))
        lab.pulumi("stack", "import", "--file", str(file))
        lab.command(sys.executable, "-m", "tests.e2e.support.restore_machines", str(file))
        eventually(lambda: len(lab.journal("kubelet-joined")) >= 5, within=300, what="a Node for each machine")
        eventually(lambda: has_whole_etcd(lab), within=300, what="three voting members")
        yield lab
    finally:
        lab.down()


def has_whole_etcd(lab):
    return len({*lab.machines_with("etcd-bootstrap"), *lab.machines_with("etcd-voting")}) == 3


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(RELEASES[-1], tmp_path_factory.mktemp("released")) as lab:
        yield lab


def assert_update_disrupts_no_node(lab, *options):
    before = len(lab.journal())
    lab.up(*options)
    assert [entry for entry in lab.journal()[before:] if entry["event"] in DISRUPTIONS] == []
    assert lab.steps() == {} and lab.journal("violation") == []


def test_first_update_changes_nothing(cluster):
    assert_update_disrupts_no_node(cluster, "--expect-no-changes")


@pytest.mark.search
@pytest.mark.parametrize("release", RELEASES[:-1])
def test_first_update_after_an_earlier_release_disrupts_no_node(release, tmp_path):
    with running_cluster(release, tmp_path) as lab:
        if release in (FORMAT_4, FORMAT_5):  # Its first update made the Kubernetes resource depend on the applies.
            assert lab.steps("--target", "**:ConfigurationApply::lab-worker-01") == {}
        assert_update_disrupts_no_node(lab, *(["--expect-no-changes"] if release in since(FORMAT_3) else []))


def test_exported_files_work_without_the_stack_and_an_update_reverts_an_edit_made_with_them(cluster, tmp_path):
    out = tmp_path / "files"
    cluster.cli("export", "--out", str(out))
    assert {path.stat().st_mode & 0o777 for path in out.rglob("*") if path.is_file()} == {0o600}
    config = (out / "machines/lab-worker-01.yaml").read_text()
    edited = config.replace("SeccompProfileEnabled: true", "SeccompProfileEnabled: false")
    cluster.call(apply_configs, (out / "talosconfig").read_text(), {cluster.node("lab-worker-01")["address"]: edited})

    before = len(cluster.journal())
    reverted = cluster.cli("up", "--refresh", "--yes").partition("reverted by this update")[2]
    assert "defaultRuntimeSeccompProfileEnabled" in reverted
    assert cluster.machines_with("configuration", before) == ["lab-worker-01"] and cluster.journal("violation") == []


def expire_certificates(lab):
    bundle = from_properties(StateIndex(lab.state(show_secrets=True)).outputs(tokens.SECRETS)["machineSecrets"])
    issued = datetime.now(UTC) - timedelta(days=366)
    administrator = client_certificate(bundle.k8s, "system:masters", "admin", now=issued)
    replace_client_certificates(lab, client_certificate(bundle.os, now=issued), administrator)


def test_saved_plan_renews_expired_certificates_and_changes_only_the_nodes_that_it_lists(cluster):
    expire_certificates(cluster)
    leaving = cluster.node("lab-worker-02")
    cluster.topology["nodes"].append(leaving | {"name": "lab-worker-03", "address": "127.0.10.23"})
    leaving["retire"] = True
    cluster.topology["rollout"] = {"reset": {"systemLabelsToWipe": ["STATE"], "reboot": False}}
    cluster.save()
    state, before = export_state(cluster), len(cluster.journal())
    plan = cluster.save_plan()
    assert "renews a client certificate" in plan and "This update erases:\n   lab-worker-02 (" in plan
    assert export_state(cluster) == state

    cluster.apply_plan()
    cluster.topology["nodes"].remove(leaving)
    del cluster.topology["rollout"]
    cluster.write()
    assert cluster.machines_with("configuration", before) == ["lab-worker-03"] and cluster.journal("violation") == []
    resets = [(entry["machine"], entry["labels"], entry["reboot"]) for entry in cluster.journal("reset")]
    assert resets == [("lab-worker-02", ["STATE"], False)], "a removal follows the settings of its own update"
    assert certificate_expiry(talos_client_pair(export_state(cluster)).crt) > datetime.now(UTC) + timedelta(days=364)


def test_destroy_resets_every_node_although_a_variable_asks_for_the_program(cluster, monkeypatch):
    """etcd loses its quorum in the end, which the simulator records as a violation."""
    before = len(cluster.journal())
    monkeypatch.setenv("PULUMI_RUN_PROGRAM", "true")
    cluster.cli("destroy", "--yes")
    assert cluster.state() == []
    assert sorted(cluster.machines_with("reset", before)) == [node["name"] for node in cluster.topology["nodes"]]
