"""`talos-stacks kubeadm finish`: what is left is said with what ends it, and ended, and nothing else is."""

import argparse
import json
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.cli.preview.engine import Digest, Step
from talos_stacks.cli.state import State
from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.talos.members import View
from talos_stacks.clients.talos.models import EtcdMember
from talos_stacks.machinery import Bundle, client_certificate, generate_secrets
from talos_stacks.machinery.clients import kubeconfig_of
from talos_stacks.migration.kubeadm.leftovers import NODES, TOKENS
from tests.cli.conftest import Run
from tests.cli.fleet import Fleet
from tests.clients.kubernetes.store import Store
from tests.migration.kubeadm import test_leftovers

PLANES = ("lab-controlplane-01", "lab-controlplane-02", "lab-controlplane-03")
NAMESPACE = "/api/v1/namespaces/kube-system"
WITHOUT = "cluster:\n  clusterName: lab\n"
WITH = f"{WITHOUT}  secretboxEncryptionSecret: aaaa\n"


@dataclass
class Cluster:
    """Its Kubernetes, its state, and the members of its etcd."""

    store: Store
    known: State
    members: list[str]
    fleet: Fleet

    def knows(self, **changes: Any) -> None:
        """Change the state."""
        self.known = replace(self.known, **changes)


@pytest.fixture
def cluster(fleet: Fleet, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """The lab stack as a cluster that was kubeadm's, with all that kubeadm leaves."""
    store = Store()
    store.put(NAMESPACE, "Namespace")
    for path, objects in test_leftovers.lists(bindings=[test_leftovers.RENEWAL]).items():
        for each in objects:
            metadata = {**each["metadata"], "namespace": "kube-system"}
            store.put(f"{path}/{metadata['name']}", "", **{**each, "metadata": metadata})
    bundle = replace(fleet.bundle, bootstrap_token="ownown.0123456789abcdef")
    configurations = dict.fromkeys(PLANES, WITHOUT)
    found = Cluster(store, State(bundle, fleet.credentials, {}, configurations=configurations), [*PLANES], fleet)

    async def api(*_: object) -> Client:
        return store.client()

    async def views(*_: object) -> list[View]:
        members = tuple(EtcdMember(n, name, (), (), False) for n, name in enumerate(found.members, 1))
        return [View(name, "", True, members, n, in_file=name in PLANES) for n, name in enumerate(found.members, 1)]

    monkeypatch.setattr("talos_stacks.cli.kubeadm.cleanup.ready_api", api)
    monkeypatch.setattr("talos_stacks.cli.kubeadm.cleanup.etcd.views", views)
    monkeypatch.setattr("talos_stacks.cli.state.read", lambda _: found.known)
    return found


def test_what_is_left_is_said_in_its_order_and_nothing_is_changed(cluster: Cluster, run: Run) -> None:
    old = test_leftovers.token("ownown", f"{test_leftovers.OLD},{test_leftovers.NEW}")
    cluster.store.put(f"{TOKENS}/bootstrap-token-ownown", "", **old)
    code, out, _ = run("kubeadm", "finish", "--stack", "lab")
    lines = out.splitlines()
    assert code == 2 and cluster.store.calls == []
    assert [line.split()[0] for line in lines] == ["1.", "2.", "3.", "4."]
    assert lines[0].endswith("`talos-stacks kubeadm finish --stack lab --yes` gives all machines another one")
    assert lines[1].startswith(
        "2. only kubeadm needs ConfigMap kube-public/cluster-info, ConfigMap kube-system/kubelet"
    )
    assert "kubelet-bootstrap" not in lines[1]
    assert lines[2].startswith("3. Secrets are not encrypted at rest (may stay); docs/kubeadm.md, Encryption at rest")
    assert "`kubectl delete clusterrolebinding kubeadm:cluster-admins` ends admin.conf alone" in lines[3]


def test_what_nobody_uses_is_deleted_once_and_the_next_command_is_said(cluster: Cluster, run: Run) -> None:
    code, out, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert code == 0 and "Secret kube-system/kubeadm-certs was deleted" in err
    assert out.splitlines()[-1] == "nothing else is left of kubeadm: `make preview STACK=lab` has no change to show"
    stays = {path.rpartition("/")[2] for path in cluster.store.objects}
    assert {"another-s", "kubeadm:cluster-admins", "bootstrap-token-ownown", "cp-1"} <= stays
    assert not {each for each in stays if "kubeadm" in each} - {"kubeadm:cluster-admins"}
    cluster.store.calls.clear()
    assert run("kubeadm", "finish", "--stack", "lab", "--yes")[:2] == (0, out) and cluster.store.calls == []


def test_the_token_is_replaced_in_a_run_that_does_nothing_else(
    cluster: Cluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    old, new = test_leftovers.token("ownown", test_leftovers.OLD), test_leftovers.token("newnew", test_leftovers.NEW)
    cluster.store.put(f"{TOKENS}/bootstrap-token-ownown", "", **old)
    steps, rotated = [Step("update", "talos", "ConfigurationApply", "lab-worker-01", (), {}, {})], list[str]()

    def rotate(_: argparse.Namespace, kind: str) -> None:
        rotated.append(kind)
        cluster.store.objects.pop(f"{TOKENS}/bootstrap-token-ownown")
        cluster.store.put(f"{TOKENS}/bootstrap-token-newnew", "", **new)
        cluster.knows(bundle=replace(cluster.known.bundle, bootstrap_token="newnew.0123456789abcdef"))

    monkeypatch.setattr("talos_stacks.cli.kubeadm.finish.ask", lambda _: Digest(tuple(steps), (), ()))
    monkeypatch.setattr("talos_stacks.cli.kubeadm.finish.rotate", rotate)
    code, _, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert code == 1 and "`make up STACK=lab`, then this again" in err
    assert not cluster.store.calls and not rotated
    steps.clear()
    code, out, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert code == 0 and rotated == ["token"] and "token" not in out
    assert "ClusterRoleBinding kubeadm:kubelet-bootstrap was deleted" in err, "what the old token needed goes with it"


@pytest.mark.parametrize(
    ("there", "said"),
    [
        ("node", "the machine of the Node old-1 does not run Talos"),
        ("member", "master-3 is a member of etcd, and no control plane of the stack"),
        ("rotation", "the bootstrap token is being rotated, and machines may join with the old one"),
    ],
)
def test_nothing_is_deleted_before_the_move_is_over(cluster: Cluster, run: Run, there: str, said: str) -> None:
    if there == "node":
        cluster.store.put(f"{NODES}/old-1", "", **test_leftovers.node("old-1"))
    elif there == "member":
        cluster.members.append("master-3")
    else:
        cluster.knows(rotating=("token",))
    code, _, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert code == 1 and "the move is not over, so nothing was deleted" in err and said in err
    assert cluster.store.calls == []
    code, out, _ = run("kubeadm", "finish", "--stack", "lab")
    assert code == 2 and out.startswith(f"1. {said}")


def test_secrets_are_written_anew_once_for_a_key_and_only_when_all_api_servers_have_it(
    cluster: Cluster, run: Run
) -> None:
    secret = "/api/v1/namespaces/shop/secrets/password"
    cluster.store.put(secret, "Secret", metadata={"namespace": "shop"})
    cluster.knows(configurations={**dict.fromkeys(PLANES, WITH), PLANES[0]: WITHOUT})
    code, out, _ = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert code == 2 and "some control planes encrypt Secrets, and others do not; `make up STACK=lab`" in out
    assert f"PATCH {secret}" not in cluster.store.calls
    cluster.knows(configurations=dict.fromkeys(PLANES, WITH))
    _, out, _ = run("kubeadm", "finish", "--stack", "lab")
    assert "Secrets that were there before encryption at rest are not encrypted" in out
    _, out, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert "2 Secrets are encrypted" in err and "at rest" not in out
    assert cluster.store.calls[-1] == f"PATCH {NAMESPACE}" and f"PATCH {secret}" in cluster.store.calls
    cluster.store.calls.clear()
    run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert cluster.store.calls == []


def test_what_the_stack_was_imported_from_is_no_longer_needed(cluster: Cluster, run: Run) -> None:
    checkout = cluster.fleet.checkout
    file = checkout / "Pulumi.lab.yaml"
    file.write_text(file.read_text().replace("{ generate: true }", "{ importFrom: secrets.yaml }"))
    (checkout / "secrets.yaml").write_text("hunter2")
    cluster.knows(config={"machineSecrets": "hunter2", "registryPassword": "hunter2"})
    code, out, _ = run("kubeadm", "finish", "--stack", "lab")
    assert code == 2 and "hunter2" not in out and "registryPassword" not in out
    assert f"{checkout}/secrets.yaml has the machine secrets in clear; delete it: the state has them" in out
    assert "machineSecrets is a secret of the stack; `pulumi config rm machineSecrets --stack lab`" in out


def test_copies_of_keys_that_still_open_the_cluster_are_named_by_path_alone(
    cluster: Cluster, run: Run, tmp_path: Path
) -> None:
    bundle, other = cluster.known.bundle, generate_secrets("v1.6")

    def admin(of: Bundle, since: int = 0) -> str:
        made = datetime.now(UTC) - timedelta(days=since)
        client = client_certificate(of.k8s, "system:masters", "admin", timedelta(days=9), made)
        return kubeconfig_of("lab", "https://192.0.2.1:6443", of.k8s.crt, client)

    (tmp_path / "pki/etcd").mkdir(parents=True)
    for name, text in {
        "pki/ca.key": bundle.k8s.key,
        "pki/etcd/ca.key": bundle.etcd.key,
        "pki/other.key": other.k8s.key,
        "pki/admin.conf": admin(bundle),
        "pki/other.conf": admin(other),
        "pki/ended.conf": admin(bundle, since=10),
        "pki/nginx.conf": "worker_processes 1;",
    }.items():
        (tmp_path / name).write_text(text)
    code, out, _ = run("kubeadm", "finish", str(tmp_path / "pki"), "--stack", "lab", "--output", "json")
    said = [each["what"] for each in json.loads(out) if str(tmp_path) in each["what"]]
    assert code == 2 and [each.partition(" until ")[0] for each in said] == [
        f"{tmp_path}/pki/admin.conf is a kubeconfig that opens the cluster",
        f"{tmp_path}/pki/ca.key is the key of the CA of Kubernetes",
        f"{tmp_path}/pki/etcd/ca.key is the key of the CA of etcd",
    ]
    assert "PRIVATE" not in out
