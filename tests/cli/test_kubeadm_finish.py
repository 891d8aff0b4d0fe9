"""`talos-stacks kubeadm finish`: it lists the remaining steps, and removes only what is safe."""

import json
import sys
from contextlib import redirect_stdout
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import chain, repeat
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
import yaml

from talos_stacks.cli.commands.kubeadm import finish
from talos_stacks.cli.main import main
from talos_stacks.cli.options import Options
from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.engine.cluster.kubeadm_cleanup import find_key_copies, fingerprint, rewrite_secrets
from talos_stacks.engine.preview import PreviewStep, PulumiPreview
from talos_stacks.machinery import Bundle, client_certificate, generate_secrets
from talos_stacks.machinery.clients import kubeconfig_of
from talos_stacks.migration.kubeadm.leftovers import NODES, PROXY, TOKENS
from tests.advice.following import commands_in
from tests.cli.migrated_cluster import CONTROL_PLANES, ENCRYPTED, NAMESPACE, UNENCRYPTED, Cluster, migrated_cluster
from tests.cli.states import with_configs
from tests.cli.support import Run
from tests.compatibility.pins import assert_pinned_keys
from tests.docs.outputs import assert_documented
from tests.examples import lab_cluster
from tests.migration.kubeadm import leftovers
from tests.topology.stacks import CLUSTER_KEY, valid

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster(fake_nodes, empty_memory, monkeypatch):
    return migrated_cluster(fake_nodes, monkeypatch)


def write_cluster(cluster: Cluster, stack: Any) -> None:
    (cluster.fake_nodes.checkout / "Pulumi.lab.yaml").write_text(json.dumps({"config": {CLUSTER_KEY: stack}}))


def test_remaining_steps_are_listed_in_order_without_changes(cluster: Cluster, run: Run) -> None:
    old = leftovers.token("ownown", f"{leftovers.OLD},{leftovers.NEW}")
    cluster.store.put(f"{TOKENS}/bootstrap-token-ownown", "", **old)
    code, out, _ = run("kubeadm", "finish", "--stack", "lab")
    lines = out.splitlines()
    assert code == 2 and cluster.store.calls == []
    assert [line.split()[0] for line in lines] == ["1.", "2.", "3.", "4."]
    assert lines[0].endswith("`talos-stacks kubeadm finish --stack lab --yes` replaces it on all nodes")
    assert "kubeadm's bootstrap token" in lines[0]
    assert lines[1].startswith(
        "2. only kubeadm needs ConfigMap kube-public/cluster-info, ConfigMap kube-system/kubelet"
    )
    assert "kubelet-bootstrap" not in lines[1]
    assert lines[2].startswith(
        "3. Secrets are not encrypted at rest (optional);"
        " see docs/how-to/migrate-from-kubeadm.md#enable-encryption-at-rest"
    )
    assert "`kubectl delete clusterrolebinding kubeadm:cluster-admins` revokes only admin.conf" in lines[3]


def test_advice_revokes_admin_conf_and_stays_silent_afterward(cluster: Cluster, run: Run) -> None:
    (command,) = commands_in(run("kubeadm", "finish", "--stack", "lab")[1])
    _, _, kind, name = command.split()
    del cluster.store.objects[f"/apis/rbac.authorization.k8s.io/v1/{kind}s/{name}"]
    code, out, _ = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert code == 0 and commands_in(out) == [] and "rotate-ca kubernetes" in out


def test_unused_objects_are_deleted_once(cluster: Cluster, run: Run) -> None:
    code, out, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert code == 0 and "Secret kube-system/kubeadm-certs was deleted" in err
    assert_documented("kubeadm-finish", err + out)
    assert (
        out.splitlines()[-1]
        == "nothing else is left of kubeadm; `talos-stacks preview --stack lab` should show no changes"
    )
    remaining = {path.rpartition("/")[2] for path in cluster.store.objects}
    assert {"unrelated", "kubeadm:cluster-admins", "bootstrap-token-ownown", "cp-1"} <= remaining
    assert not {item for item in remaining if "kubeadm" in item} - {"kubeadm:cluster-admins"}
    cluster.store.calls.clear()
    assert run("kubeadm", "finish", "--stack", "lab", "--yes")[:2] == (0, out) and cluster.store.calls == []


def test_token_is_replaced_only_without_other_pending_changes(
    cluster: Cluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    old, new = leftovers.token("ownown", leftovers.OLD), leftovers.token("newnew", leftovers.NEW)
    cluster.store.put(f"{TOKENS}/bootstrap-token-ownown", "", **old)
    steps, rotated = [PreviewStep("update", "talos", "ConfigurationApply", "lab-worker-01", (), {}, {})], list[str]()

    def rotate(_: Options, kind: str) -> None:
        rotated.append(kind)
        cluster.store.objects.pop(f"{TOKENS}/bootstrap-token-ownown")
        cluster.store.put(f"{TOKENS}/bootstrap-token-newnew", "", **new)
        bundle = replace(cluster.state.bundle, bootstrap_token="newnew.0123456789abcdef")
        cluster.update_state(secrets=replace(cluster.state.secrets, bundle=bundle))

    monkeypatch.setattr(
        "talos_stacks.cli.commands.kubeadm.finish.run_preview", lambda _: PulumiPreview(tuple(steps), (), ())
    )
    monkeypatch.setattr("talos_stacks.cli.commands.kubeadm.finish.rotate", rotate)
    code, _, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert code == 1 and "`talos-stacks up --stack lab`, then this command again" in err
    assert not cluster.store.calls and not rotated
    steps.clear()
    code, out, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert code == 0 and rotated == ["token"] and "token" not in out
    assert "ClusterRoleBinding kubeadm:kubelet-bootstrap was deleted" in err, "only the old token needed it"


@pytest.mark.parametrize(
    ("errors", "rotations"), [(("the patch is invalid",), 0), ((), 1)], ids=["preview", "rotation"]
)
def test_nothing_is_deleted_if_the_token_cannot_be_replaced(cluster, run, monkeypatch, errors, rotations):
    cluster.store.put(f"{TOKENS}/bootstrap-token-ownown", "", **leftovers.token("ownown", leftovers.OLD))
    monkeypatch.setattr(finish, "run_preview", lambda _: replace(PulumiPreview((), (), ()), errors=errors))
    monkeypatch.setattr(finish, "rotate", rotate := Mock(return_value=1))
    code, _, _ = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert (code, rotate.call_count, cluster.store.calls) == (1, rotations, [])


def test_output_of_the_rotation_stays_out_of_the_json(cluster, monkeypatch, capfd):
    del cluster.store.objects[f"{TOKENS}/bootstrap-token-ownown"]
    monkeypatch.setattr(finish, "run_preview", lambda _: PulumiPreview((), (), ()))
    monkeypatch.setattr(finish, "rotate", lambda *_: sys.stdout.writelines(["rotated\n"]))
    with open(1, "w", closefd=False) as buffered, redirect_stdout(buffered):
        main(["kubeadm", "finish", "--stack", "lab", "--yes", "--output", "json"])
    captured = capfd.readouterr()
    assert json.loads(captured.out) and "rotated" in captured.err


def test_token_is_kept_while_the_stack_file_describes_the_migration(cluster, run):
    old = {"name": "old-1", "role": "controlplane", "address": "127.0.10.31"}
    stack = lab_cluster() | {"kubeadm": {"nodes": [old]}, "secrets": {"importFrom": "pki"}}
    stack["backup"] = valid("kubeadm")["backup"]
    stack["nodes"][0]["replaces"] = "old-1"
    write_cluster(cluster, stack)
    del cluster.store.objects[f"{TOKENS}/bootstrap-token-ownown"]
    code, out, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert code == 2 and "`replaces`" in out and "no new node can join" in out, err
    cluster.members.append("old-1")
    code, out, _ = run("kubeadm", "finish", "--stack", "lab")
    assert code == 2 and "`replaces`" not in out


def test_rotated_ca_leaves_no_certificates_to_revoke(cluster, run):
    write_cluster(cluster, lab_cluster() | {"secrets": {"generate": True, "rotations": {"kubernetes": 1}}})
    code, out, _ = run("kubeadm", "finish", "--stack", "lab")
    assert code == 2 and "rotate-ca" not in out


@pytest.mark.parametrize(
    ("blocker", "message"),
    [
        ("node", "Node old-1 does not run Talos"),
        ("member", "master-3 is an etcd member, but not a control plane of the stack"),
        ("rotation", "the bootstrap token is being rotated, so nodes may still join with the old one"),
    ],
)
def test_nothing_is_deleted_before_the_migration_is_complete(
    cluster: Cluster, run: Run, blocker: str, message: str
) -> None:
    if blocker == "node":
        cluster.store.put(f"{NODES}/old-1", "", **leftovers.node("old-1"))
    elif blocker == "member":
        cluster.members.append("master-3")
    else:
        cluster.update_state(started_rotations={"token": 1})
    code, _, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert code == 1 and "the migration is not complete, so nothing was deleted" in err and message in err
    assert cluster.store.calls == []
    code, out, _ = run("kubeadm", "finish", "--stack", "lab")
    assert code == 2 and out.startswith(f"1. {message}")


def test_secrets_are_rewritten_once_when_all_control_planes_have_the_key(cluster: Cluster, run: Run) -> None:
    secret = "/api/v1/namespaces/shop/secrets/password"
    cluster.store.put(secret, "Secret", metadata={"namespace": "shop"})
    cluster.state = with_configs(
        cluster.state, {**dict.fromkeys(CONTROL_PLANES, ENCRYPTED), CONTROL_PLANES[0]: UNENCRYPTED}
    )
    code, out, _ = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert code == 2 and "some control planes encrypt Secrets, and others do not; `talos-stacks up --stack lab`" in out
    assert f"PATCH {secret}" not in cluster.store.calls
    cluster.state = with_configs(cluster.state, dict.fromkeys(CONTROL_PLANES, ENCRYPTED))
    _, out, _ = run("kubeadm", "finish", "--stack", "lab")
    assert "Secrets created before encryption at rest are not encrypted" in out
    _, out, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert "encrypted 2 Secrets" in err and "at rest" not in out
    assert cluster.store.calls[-1] == f"PATCH {NAMESPACE}" and f"PATCH {secret}" in cluster.store.calls
    cluster.store.calls.clear()
    run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert cluster.store.calls == []


def test_import_sources_are_listed_for_removal(cluster: Cluster, run: Run) -> None:
    checkout = cluster.fake_nodes.checkout
    file = checkout / "Pulumi.lab.yaml"
    file.write_text(file.read_text().replace("    network:", "    secrets: { importFrom: secrets.yaml }\n    network:"))
    (checkout / "secrets.yaml").write_text("hunter2")
    cluster.update_state(config={"machineSecrets": "hunter2", "registryPassword": "hunter2"})
    code, out, _ = run("kubeadm", "finish", "--stack", "lab")
    assert code == 2 and "hunter2" not in out and "registryPassword" not in out
    assert f"{checkout}/secrets.yaml has the machine secrets in plaintext; delete it; they are in the state" in out
    assert (
        "machineSecrets is still in the stack's config; run `talos-stacks pulumi config rm machineSecrets --stack lab`"
    ) in out
    (checkout / "secrets.yaml").unlink()
    assert "has the machine secrets in plaintext" not in run("kubeadm", "finish", "--stack", "lab")[1]


def test_trusted_key_copies_are_reported_by_path_only(cluster: Cluster, run: Run, tmp_path: Path) -> None:
    bundle, other = cluster.state.bundle, generate_secrets("v1.6")

    def admin(issuer: Bundle, since: int = 0) -> str:
        issued = datetime.now(UTC) - timedelta(days=since)
        client = client_certificate(issuer.k8s, "system:masters", "admin", timedelta(days=9), issued)
        return kubeconfig_of("lab", "https://192.0.2.1:6443", issuer.k8s.crt, client)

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
    assert_pinned_keys("kubeadm finish", json.loads(out))
    descriptions = [item["message"] for item in json.loads(out) if str(tmp_path) in item["message"]]
    assert code == 2 and [item.partition(" until ")[0] for item in descriptions] == [
        f"{tmp_path}/pki/admin.conf is a kubeconfig that gives access to the cluster",
        f"{tmp_path}/pki/ca.key is the Kubernetes CA key",
        f"{tmp_path}/pki/etcd/ca.key is the etcd CA key",
    ]
    assert "PRIVATE" not in out
    for item in descriptions:
        Path(item.partition(" is ")[0]).unlink()
    assert str(tmp_path / "pki") not in run("kubeadm", "finish", str(tmp_path / "pki"), "--stack", "lab")[1]
    assert sorted(path.name for path in (tmp_path / "pki").glob("*.*")) == [
        "ended.conf",
        "nginx.conf",
        "other.conf",
        "other.key",
    ]


def test_kube_proxy_that_talos_does_not_manage_is_listed(cluster: Cluster, run: Run) -> None:
    cluster.store.put(f"{PROXY}/kube-proxy", "DaemonSet")
    file = cluster.fake_nodes.checkout / "Pulumi.lab.yaml"
    stack = yaml.safe_load(file.read_text())["config"][CLUSTER_KEY]
    for is_managed in (True, False):
        stack["network"] |= {"cni": "none", "kubeProxy": is_managed}
        write_cluster(cluster, stack)
        assert ("kube-proxy keeps its version" in run("kubeadm", "finish", "--stack", "lab")[1]) is not is_managed


def test_nothing_is_deleted_while_the_etcd_members_are_unknown(cluster, run):
    cluster.members.clear()
    code, _, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert (code, cluster.store.calls) == (1, []) and "no control plane returned the etcd member list" in err


def test_nothing_is_deleted_if_kubernetes_does_not_answer_a_query(cluster, run):
    del cluster.store.objects[NAMESPACE]
    code, _, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert (code, cluster.store.calls) == (1, []) and "the Kubernetes API at" in err and "internal error" not in err


@pytest.mark.parametrize(("status", "stops"), [(404, False), (409, False), (403, True)])
def test_only_an_object_that_is_gone_or_new_does_not_stop_the_deletions(cluster, run, monkeypatch, status, stops):
    errors = chain([None, KubernetesError("cp-1", status, "denied")], repeat(None))
    monkeypatch.setattr(Client, "delete", delete := AsyncMock(side_effect=errors))
    code, _, err = run("kubeadm", "finish", "--stack", "lab", "--yes")
    assert (code == 1, "again to resume" in err, delete.await_count == 2, err.count("was deleted") == 1) == (stops,) * 4
    assert all(call.args[1] for call in delete.await_args_list), "without its UID, a newer object would be deleted"


async def test_secrets_on_every_page_are_rewritten_before_the_key_is_recorded():
    async def get(_, **query):
        name, token = {None: ("a", "next"), "next": ("b", "")}[query.get("continue")]
        return {"items": [{"metadata": {"namespace": "shop", "name": name}}], "metadata": {"continue": token}}

    deleted = KubernetesError("cp-1", 404, "not found", "NotFound")
    api = Mock(get=get, merge=AsyncMock(side_effect=[deleted, None, None]))
    await rewrite_secrets(api, "key")
    assert [call.args[0].rpartition("/")[2] for call in api.merge.await_args_list] == ["a", "b", "kube-system"]


def test_control_planes_with_different_aescbc_keys_disagree():
    first, second = (f"{UNENCRYPTED}  aescbcEncryptionSecret: {key}\n" for key in ("aaaa", "bbbb"))
    assert fingerprint([first, first]) and fingerprint([first, second]) is None


def test_search_for_keys_passes_hidden_folders_broken_links_and_other_files(bundle, tmp_path):
    for name in ("pki/ca.key", "pki/ca.txt", ".cache/ca.key"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(bundle.k8s.key)
    (tmp_path / "gone.key").symlink_to("nowhere")
    (tmp_path / "slides.key").write_bytes(b"PK\xff\xfe")
    assert [path for path, _ in find_key_copies([tmp_path, tmp_path / "pki"], bundle)] == [tmp_path / "pki/ca.key"]
