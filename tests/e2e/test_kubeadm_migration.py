"""A running kubeadm cluster becomes a Talos cluster, which then takes the changes that need a real API server."""

import base64
import json
import os
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from talos_stacks.lifecycle.snapshots.settings import new_identity, recipient_of
from talos_stacks.simulator.machine.kubernetes.arguments import log_file
from tests.e2e.support import oidc
from tests.e2e.support.continuity_monitor import monitor_continuity
from tests.e2e.support.killing import kill_and_recover, up_log
from tests.e2e.support.kubeadm import (
    admin_kubeconfig,
    cluster_configuration,
    etcd_inventory,
    migrate,
    migration_topology,
    operator,
)
from tests.e2e.support.kubernetes_api import config_maps, overwrite_config_map, secrets_in
from tests.e2e.support.leaks import leftover_files, secrets_of
from tests.e2e.support.pod_monitor import monitor_pods
from tests.e2e.support.probing import monitor_readyz
from tests.e2e.support.rehearsal import CHECKOUT, Rehearsal
from tests.leak_search import leaks
from tests.versions import INSTALLED_KUBERNETES
from tests.waiting import eventually

pytestmark = [
    pytest.mark.stack,
    pytest.mark.xdist_group("kubernetes"),
    pytest.mark.timeout(1800),
    pytest.mark.skipif(not (oidc.TALOSCTL and oidc.KUBECTL), reason="needs talosctl and kubectl"),
]

IDENTITY = new_identity()
GROUPS = {"rita": ["developers"], "otto": ["developers", "on-call"], "nina": ["sales"], "vera": ["visitors"]}
OIDC = {
    "issuer": oidc.ISSUER,
    "clientId": oidc.CLIENT,
    "usernameClaim": "email",
    "groupsClaim": "groups",
    "groupsPrefix": "sso:",
    "extraScopes": ["groups"],
}
OWN_AUDIT_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "rules": [{"level": "RequestResponse", "namespaces": ["talos-access"]}],
}
"""Without the rule that ``talosAccess`` adds, this policy would log the content of the Secrets."""


def set_secrets(lab, **data_by_name):
    objects = [
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": "keys"}, "stringData": data}
        for name, data in data_by_name.items()
    ]
    lab.patch("manifests/own/secrets.yaml", yaml.safe_dump_all(objects))


def set_config_maps(lab, **data_by_name):
    empty = {"annotations": None, "labels": None, "namespace": None}  # Charts often leave these keys empty.
    objects = {
        name: {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, **empty}, "data": data}
        for name, data in data_by_name.items()
    }
    manifests = [{"name": name, "contents": yaml.safe_dump(item)} for name, item in objects.items()]
    lab.patch("controlplane/80-manifests.yaml", yaml.safe_dump({"cluster": {"inlineManifests": manifests}}))


def inventory(lab):
    return etcd_inventory(lab, lab.node("cp-1")["address"])


@pytest.fixture(scope="module")
def provider(tmp_path_factory):
    return oidc.Provider(tmp_path_factory.mktemp("provider"))


@pytest.fixture(scope="module")
def lab(tmp_path_factory, provider):
    """A kubeadm cluster, and the stack that migrates it. That has Secrets in a namespace that the cluster lacks."""
    folder = tmp_path_factory.mktemp("migration")
    lab = Rehearsal(folder)
    lab.topology = migration_topology()
    lab.topology["backup"] = {"recipients": [recipient_of(IDENTITY)], "to": "backups"}
    lab.topology["manifests"] = {"folders": ["own"]}
    lab.patch("manifests/own/namespace.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: keys}}")
    set_secrets(lab, changed={"a": "1", "b": "1"}, removed={"a": "1"})
    lab.save()
    (folder / "kubeadm.yaml").write_text(json.dumps(cluster_configuration()))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_KUBEADM", str(folder / "kubeadm.yaml"))
        patch.setenv("SSL_CERT_DIR", str(provider.folder))
        try:
            lab.start()
            yield lab
        finally:
            lab.down()


@pytest.fixture(scope="module")
def migration(lab):
    """Migrate the cluster, with one kill. Return what was observed meanwhile."""
    kubeconfig, before = admin_kubeconfig(lab), etcd_inventory(lab, "10.5.0.11")
    with (
        lab.monitor(monitor_continuity, kubeconfig) as continuity,
        lab.monitor(monitor_readyz, kubeconfig) as probes,
        lab.monitor(monitor_pods, kubeconfig) as pods,
        operator(lab) as powered_off,
    ):
        # At this point the first old machine is off, but its etcd member has not been removed.
        kill_and_recover(lab, "power-off")
        first_secrets = lab.call(secrets_in, kubeconfig, "keys")
        output = migrate(lab)
    return SimpleNamespace(
        before=before,
        after=inventory(lab),
        continuity=continuity,
        probes=probes,
        pods=pods,
        powered_off=powered_off,
        first_secrets=first_secrets,
        output=output,
    )


@pytest.fixture(scope="module")
def cluster(lab, migration, provider):
    """The cluster after an update without the section `kubeadm`, which adds encryption, sign-on and manifests."""
    del lab.topology["kubeadm"], lab.topology["waivers"]
    for node in lab.topology["nodes"]:
        del node["replaces"]
    lab.topology["apiServer"] |= {"encryption": "writes", "oidc": OIDC}
    lab.topology["talosAccess"] = {"developers": "os:reader", "visitors": "os:reader", "on-call": "os:operator"}
    lab.patch("controlplane/80-audit.yaml", json.dumps({"cluster": {"apiServer": {"auditPolicy": OWN_AUDIT_POLICY}}}))
    set_config_maps(lab, first={"a": "1", "b": "1"}, old={"a": "1"}, theirs={"a": "1"})
    lab.write()
    with provider.running(lab, GROUPS):
        lab.up()
        yield lab


@pytest.fixture(scope="module")
def people(cluster, provider):
    return provider.sign_in(cluster, list(GROUPS))


def test_killed_migration_keeps_every_object_and_a_pod_of_the_application(lab, migration):
    before, after = migration.before, migration.after
    assert migration.powered_off == ["master-1", "old-1", "worker-2", "master-2"]
    assert after["cluster"] == before["cluster"] and after["revision"] > before["revision"]
    assert {*before["keys"]} - {*before["transient"], *after["keys"]} == set()
    assert migration.pods["samples"] and migration.pods["minimum"] >= 1
    assert migration.first_secrets["removed"]["data"] == {"a": "1"}
    assert "waiting for the pod network" in migration.output and "cannot check the pod network" not in migration.output
    assert lab.journal("violation") == lab.journal("defect") == []


def test_api_serves_the_old_kubeconfig_and_tokens_throughout_the_migration(migration):
    print("longest gap in the migration:", migration.probes["longest_gap"])  # noqa: T201 - tested.md cites it
    assert migration.continuity["checks"] and migration.probes["sent"]
    assert migration.continuity["wrong"] == migration.continuity["failed"] == migration.probes["failed"] == []


def test_migration_leaves_no_secret_in_a_file(lab, migration):
    exposed = [*leftover_files(lab.run.folder, lab.project)]
    assert up_log(lab).name in dict(exposed), "the output of the updates must be searched too"
    assert leaks(secrets_of(lab), exposed) == []


def test_reader_can_read_but_not_operate(people):
    rita = people["rita"]
    assert rita.login().startswith("os:reader of takeover until ")
    assert rita.talosconfig.stat().st_mode & 0o777 == 0o600
    assert "kubelet" in rita.talosctl("service")
    assert "PermissionDenied" in rita.talosctl("etcd", "defrag", fails=True)
    assert rita.is_denied_the_secret_of("operator")


def test_operator_can_operate_but_not_read_the_keys(people):
    otto = people["otto"]
    assert otto.login().startswith("os:operator of takeover until ")
    otto.talosctl("etcd", "defrag")
    assert "PermissionDenied" in otto.talosctl("get", "machineconfig", fails=True)


def test_person_in_no_group_gets_nothing(people):
    nina = people["nina"]
    assert "nina@example.net is in no group that has a Talos role (groups: sso:sales)" in nina.login(fails=True)
    assert not nina.talosconfig.exists()
    assert nina.is_denied_the_secret_of("reader")


def test_audit_log_names_the_person_but_not_the_content(cluster, people):
    def read_log():
        return "".join(file.read_text() for file in cluster.run.folder.glob(str(log_file(Path("machines/*")))))

    def events(kind):
        lines = (line for line in read_log().splitlines(keepends=True) if line.endswith("\n"))
        complete = (event for event in map(json.loads, lines) if event["stage"] == "ResponseComplete")
        return [event for event in complete if event.get("objectRef", {}).get("resource") == kind]

    def reads_of_otto():
        own = (it for it in events("secrets") if it["user"]["username"] == "otto@example.net")
        return {(it["objectRef"]["name"], it["responseStatus"]["code"]) for it in own}

    people["otto"].login()
    eventually(lambda: ("operator", 200) in reads_of_otto(), what="the login in the audit log")
    assert not any({"requestObject", "responseObject"} & event.keys() for event in events("secrets"))
    assert base64.b64encode(b"context: default\nc").decode() not in read_log()  # the start of every such Secret
    assert any("responseObject" in event for event in events("configmaps")), "the own rule applies"


def test_update_ends_the_login_of_a_removed_group_and_syncs_only_its_own_objects(cluster, people):
    kubeconfig, vera = admin_kubeconfig(cluster), people["vera"]
    before = cluster.call(secrets_in, kubeconfig, "keys")["changed"]
    cluster.call(overwrite_config_map, kubeconfig, "theirs", "argocd-controller", {"a": "argo"})
    vera.login()
    del cluster.topology["talosAccess"]["visitors"]
    set_config_maps(cluster, first={"a": "2"}, new={"a": "1"}, theirs={"a": "2"})
    set_secrets(cluster, changed={"a": "hunter2-new"})
    cluster.topology["waivers"] = [{"check": "secret-in-clear", "reason": "the test needs a literal"}]
    cluster.write()
    output = cluster.up("--diff")
    assert "vera@example.net is in no group that has" in vera.login(fails=True)
    assert "kubelet" in vera.talosctl("service"), "a certificate cannot be revoked, as the manual says"
    assert cluster.call(config_maps, kubeconfig) == {"first": {"a": "2"}, "new": {"a": "1"}, "theirs": {"a": "argo"}}
    assert "ConfigMap default/theirs of manifest theirs: skipped, because argocd-controller took over" in output
    assert cluster.call(secrets_in, kubeconfig, "keys") == {"changed": before | {"data": {"a": "hunter2-new"}}}
    assert "hunter2-" not in output


def test_api_stays_available_in_a_kubernetes_upgrade(cluster):
    since, kubeconfig = len(cluster.journal()), admin_kubeconfig(cluster)
    cluster.topology["versions"]["kubernetes"] = INSTALLED_KUBERNETES
    cluster.write()
    with cluster.monitor(monitor_readyz, kubeconfig) as probes:
        assert "etcd snapshot from" in cluster.up()
    print("longest gap in the upgrade:", probes["longest_gap"])  # noqa: T201 - tested.md cites it
    assert probes["sent"] and probes["failed"] == []
    as_admin = (oidc.KUBECTL, f"--kubeconfig={cluster.run.folder / 'kubeadm/admin.conf'}")
    assert json.loads(cluster.command(*as_admin, "get", "--raw=/version"))["gitVersion"] == INSTALLED_KUBERNETES
    assert cluster.machines_with("reboot", since) == cluster.journal("violation") == []
    assert cluster.steps() == {}


def test_rehearsed_restore_serves_the_data_of_the_snapshot(cluster, tmp_path):
    """The rehearsal starts a new lab, whose machine secrets differ from the snapshot's, as with a real cluster."""
    snapshot, identity = tmp_path / "snapshot.db.age", tmp_path / "identity"
    identity.write_text(IDENTITY)
    cluster.cli("etcd", "snapshot", "--out", str(snapshot))
    with snapshot.open("rb") as file:
        stored = SnapshotFile(file, IDENTITY)
        stored.check()
    assert len(stored.cas) == 2, "the real API server must publish the Kubernetes CA and the aggregator CA"
    kubeconfig = str(cluster.run.folder / "kubeadm/admin.conf")
    canary = cluster.command(sys.executable, "-m", "talos_stacks.simulator.rehearsal.canary", kubeconfig)
    cluster.down()

    del cluster.topology["nodes"][1]  # One API server is enough.
    cluster.write()
    command = [sys.executable, "-m", "talos_stacks.cli", "rehearse", "--project", str(cluster.project)]
    command += ["--stack", "lab", "--snapshot", str(snapshot), "--identity", str(identity)]
    environment = os.environ | {"LAB_HOME": str(cluster.run.home)}
    result = subprocess.run(command, cwd=CHECKOUT, env=environment, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    assert canary.startswith("canary: the namespace kube-system was created at ") and canary in result.stdout
    assert cluster.journal("etcd-restored") and cluster.journal("violation") == []
    assert not list(cluster.run.home.glob(".*.snapshot")), "the decrypted snapshot must be deleted"
