"""Day-2 operations with the real Kubernetes control plane: workloads and API clients notice no upgrade.

The cluster has both a load balancer and a VIP, so that one test measures both.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from talos_stacks.machineconfig.charts import with_header
from talos_stacks.topology import load
from tests.e2e.support.killing import Progress, kill_and_recover, kill_when, recover
from tests.e2e.support.kubernetes_api import config_maps, overwrite_config_map, pin_pods, secrets_in, unpin_pods
from tests.e2e.support.patches import inline_manifest
from tests.e2e.support.pod_monitor import monitor_pods
from tests.e2e.support.probing import monitor_readyz
from tests.e2e.support.rehearsal import CHECKOUT, Json, Rehearsal
from tests.e2e.support.talos_api import installed_extensions
from tests.e2e.support.upgrades import NODES, add_load_balancer
from tests.simulator.machine.patches import joined
from tests.versions import CONTRACT_1_12, INSTALLED_KUBERNETES, OLDER_INSTALLED_KUBERNETES

pytestmark = [pytest.mark.stack, pytest.mark.xdist_group("kubernetes")]

UPGRADE_EVENTS = {
    *("installed", "reboot", "boot", "running", "proven", "configuration"),
    *("etcd-up", "apiserver-up", "kubelet-joined"),
}
"""The journal events of an upgrade: the provider's actions and their effects."""
MAX_API_GAP = 60.0
"""Seconds that the API may be unavailable. A VIP's lease expires 10 s after its holder stops, later on a busy host."""
INTERRUPTIONS_PER_RESTART = 2
"""How often clients may have to retry when one API server stops."""
MANIFESTS_PATCH = "controlplane/70-manifests.yaml"
SECRETS = "manifests/own/secrets.yaml"
CONFIG_MAP = {"apiVersion": "v1", "kind": "ConfigMap"}
EMBEDDED = {"chart": {"a": "1"}, "folder": {"a": "1"}}
"""The ConfigMaps that the stack file embeds into a new cluster."""
VIP = "https://127.0.10.5:6443"


def secret(name: str, **data: str) -> str:
    metadata = {"name": name, "namespace": "keys"}
    return yaml.safe_dump({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data})


def embed_secrets(rehearsal: Rehearsal) -> None:
    """Add two Secrets to the manifest folder, and one that Talos creates, as it did with all in earlier releases."""
    rehearsal.patch("manifests/own/namespace.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: keys}}")
    rehearsal.topology["waivers"] = [{"check": "secret-in-clear", "reason": "the test needs a literal"}]
    rehearsal.patch(SECRETS, secret("changed", a="1", b="1") + "---\n" + secret("removed", a="1"))
    rehearsal.patch(MANIFESTS_PATCH, inline_manifest("moved", secret("moved", a="hunter2-moved")))


def embed_manifests(rehearsal: Rehearsal) -> None:
    """Add a chart and a manifest folder to the stack file, each with one ConfigMap."""
    chart = {"repository": "https://charts.example.net", "version": "1.2.3", "digest": f"sha256:{'0' * 64}"}
    rehearsal.topology["manifests"] = {"charts": {"chart": chart}, "folders": ["own"]}
    texts = {
        name: yaml.safe_dump(CONFIG_MAP | {"metadata": {"name": name}, "data": EMBEDDED[name]}) for name in EMBEDDED
    }
    rehearsal.patch("manifests/own/folder.yaml", texts["folder"])
    rehearsal.patch("manifests/lab/chart.yaml", with_header(load(rehearsal.topology), "chart", texts["chart"]))


def inline_manifests(**data_by_name: Json) -> str:
    """Return a patch with one inline manifest for each name, which holds a ConfigMap of that name."""
    empty = {"annotations": None, "labels": None, "namespace": None}  # Charts often leave these keys empty.
    manifests = [
        inline_manifest(name, yaml.safe_dump({**CONFIG_MAP, "metadata": {"name": name, **empty}, "data": data}))
        for name, data in data_by_name.items()
    ]
    return joined(*manifests)


@pytest.fixture(autouse=True, scope="module")
def real_kubernetes(fast_clock: None) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_KUBERNETES", "real")
        patch.setenv("LAB_SPEED", "60")
        yield


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, real_kubernetes: None) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    rehearsal.topology["versions"]["kubernetes"] = OLDER_INSTALLED_KUBERNETES
    rehearsal.topology["backup"] = {"recipients": [settings.recipient_of(settings.new_identity())], "to": "backups"}
    add_load_balancer(rehearsal)
    embed_manifests(rehearsal)
    embed_secrets(rehearsal)
    rehearsal.save()
    with rehearsal.deployed():
        yield rehearsal


@pytest.fixture(scope="module")
def kubeconfig(cluster: Rehearsal) -> str:
    return cluster.kubeconfig()


@contextmanager
def assert_available(cluster: Rehearsal, kubeconfig: str, *, restarts: int = 3) -> Iterator[None]:
    """Assert that during the block pods stay within their budget, the API answers, and no invariant is violated.

    ``restarts`` is the number of times that an API server stops.
    """
    with (
        cluster.monitor(monitor_pods, kubeconfig) as pods,
        cluster.monitor(monitor_readyz, kubeconfig) as balanced,
        cluster.monitor(monitor_readyz, kubeconfig, VIP) as vip,
    ):
        yield
    print("load balancer:", balanced, "VIP:", vip)  # noqa: T201 - verification.md cites these
    assert cluster.journal("violation") == []
    assert pods["samples"] and pods["minimum"] >= 1
    assert balanced["failed"] == [] and balanced["interruptions"] <= restarts * INTERRUPTIONS_PER_RESTART, balanced
    assert balanced["longest_gap"] < MAX_API_GAP and vip["longest_gap"] < MAX_API_GAP


def test_first_update_waits_for_the_manifests(cluster: Rehearsal, kubeconfig: str) -> None:
    assert cluster.call(config_maps, kubeconfig) == EMBEDDED


def test_secrets_move_over_in_place_and_are_updated_and_pruned(cluster: Rehearsal, kubeconfig: str) -> None:
    before = cluster.call(secrets_in, kubeconfig, "keys")
    assert {name: item["of_talos"] for name, item in before.items()} == {
        "changed": False,
        "moved": True,
        "removed": False,
    }
    cluster.patch(MANIFESTS_PATCH, "")
    cluster.patch(SECRETS, secret("changed", a="hunter2-new") + "---\n" + secret("moved", a="hunter2-moved"))
    output = cluster.up("--diff")
    assert cluster.call(secrets_in, kubeconfig, "keys") == {
        "changed": before["changed"] | {"data": {"a": "hunter2-new"}},
        "moved": before["moved"] | {"of_talos": False},
    }
    assert "hunter2-" not in output + json.dumps([cluster.state(), cluster.configurations()])
    assert cluster.steps("--refresh") == {}


@pytest.mark.exhaustive
def test_talos_upgrade_stops_at_disruption_budget_and_resumes(cluster: Rehearsal, kubeconfig: str) -> None:
    """The upgrade changes only the schematic, and is killed once."""
    since = len(cluster.journal())
    cluster.call(pin_pods, kubeconfig, "lab-worker-01")
    with assert_available(cluster, kubeconfig):
        cluster.topology["images"]["default"]["extensions"].append("siderolabs/qemu-guest-agent")
        cluster.topology["rollout"] = {"drain": {"timeout": 15}}
        cluster.save()
        output = cluster.up(fails=True)
        assert [file.suffixes for file in (cluster.run.folder / "snapshots").iterdir()] == [[".db", ".age"]]
        assert "lab-worker-01: drain timed out after 1" in output and "default/pinned-" in output
        assert "violate the pod's disruption budget" in output and "free up capacity on other nodes" in output
        cluster.call(unpin_pods, kubeconfig)
        del cluster.topology["rollout"]
        cluster.save()
        kill_and_recover(cluster, "installed")
        cluster.up()
    addresses = [node["address"] for node in cluster.topology["nodes"]]
    extensions = cluster.call(installed_extensions, cluster.talosconfig(), addresses)
    assert extensions == [["iscsi-tools", "qemu-guest-agent", "util-linux-tools"]] * 5
    for event in ("installed", "reboot"):
        assert sorted(cluster.machines_with(event, since)) == NODES
    assert cluster.steps() == {}


@pytest.mark.exhaustive
def test_killed_kubernetes_upgrade_resumes_and_applies_manifests(cluster: Rehearsal, kubeconfig: str) -> None:
    since = len(cluster.journal())
    cluster.topology["versions"]["kubernetes"] = INSTALLED_KUBERNETES
    embed_manifests(cluster)  # A chart is rendered for one minor version.
    cluster.patch(MANIFESTS_PATCH, inline_manifests(first={"a": "1"}))
    cluster.save()
    with assert_available(cluster, kubeconfig):
        kill_and_recover(cluster, "configuration", len(NODES))
        assert "etcd snapshot from" in cluster.up()
    assert cluster.machines_with("reboot", since) == []
    assert cluster.call(config_maps, kubeconfig) == EMBEDDED | {"first": {"a": "1"}}
    assert cluster.steps() == {}


@pytest.mark.exhaustive
def test_api_stays_available_while_control_plane_is_replaced(cluster: Rehearsal, kubeconfig: str) -> None:
    with assert_available(cluster, kubeconfig, restarts=1):
        assert "etcd snapshot from" in cluster.cli("replace", "lab-controlplane-02", "--yes")
    assert cluster.steps() == {}


@pytest.mark.exhaustive
def test_retired_worker_is_reset_only_after_its_drain(cluster: Rehearsal, kubeconfig: str) -> None:
    name, since = "lab-worker-02", len(cluster.journal())
    cluster.fault(name, "budget-at-zero")
    cluster.topology["rollout"] = {"drain": {"timeout": 5}}
    cluster.node(name)["retire"] = True
    cluster.save()
    output = cluster.cli("reset", name, "--yes", fails=True)
    assert f"{name}: drain timed out after" in output and cluster.machines_with("reset", since) == []
    cluster.clear(name, "budget-at-zero")
    del cluster.topology["rollout"]
    cluster.save()
    with assert_available(cluster, kubeconfig, restarts=0):
        cluster.up()
    assert cluster.machines_with("reset", since) == [name]


@pytest.mark.exhaustive
def test_manifest_sync_leaves_objects_of_other_field_managers(cluster: Rehearsal, kubeconfig: str) -> None:
    def synced() -> Json:
        data = cluster.call(config_maps, kubeconfig)
        assert {name: data.pop(name) for name in EMBEDDED} == EMBEDDED
        return data

    cluster.patch(MANIFESTS_PATCH, inline_manifests(first={"a": "1", "b": "1"}, old={"a": "1"}, theirs={"a": "1"}))
    cluster.up()
    assert synced() == {"first": {"a": "1", "b": "1"}, "old": {"a": "1"}, "theirs": {"a": "1"}}
    cluster.call(overwrite_config_map, kubeconfig, "theirs", "argocd-controller", {"a": "argo"})

    cluster.patch(MANIFESTS_PATCH, inline_manifests(first={"a": "2"}, new={"a": "1"}, theirs={"a": "2"}))
    output = cluster.pulumi("preview", "--diff", "--non-interactive")
    for line in ("manifest first: changed", "manifest new: added", "taken it over: ConfigMap old"):
        assert line in output
    assert kill_when(cluster, lambda progress: "Manifests manifests" in progress.pending)
    recover(cluster)
    output = cluster.up()
    assert synced() == {"first": {"a": "2"}, "new": {"a": "1"}, "theirs": {"a": "argo"}}
    assert "ConfigMap default/theirs of manifest theirs: skipped, because argocd-controller took over" in output
    assert cluster.steps() == {}

    cluster.call(overwrite_config_map, kubeconfig, "new", "talosctl", {"a": "manual"})
    assert cluster.steps("--refresh") == {"Manifests manifests": "update"}
    cluster.patch(MANIFESTS_PATCH, inline_manifests(first={"a": "1", "b": "1"}))
    cluster.up()
    assert synced() == {"first": {"a": "1", "b": "1"}, "theirs": {"a": "argo"}}
    assert cluster.steps("--refresh") == {} and cluster.journal("violation") == []


@pytest.mark.exhaustive
def test_restore_rehearsal_reads_canary_from_snapshot(cluster: Rehearsal, kubeconfig: str, tmp_path: Path) -> None:
    """The restore starts a new lab, whose machine secrets differ from the snapshot's, as with a real cluster."""
    identity = settings.new_identity()
    cluster.topology["backup"] = {"recipients": [settings.recipient_of(identity)], "to": "backups"}
    cluster.save()
    location = json.loads(cluster.cli("etcd", "snapshot", "--output", "json"))["where"]
    snapshot, identity_file = tmp_path / "snapshot.db.age", tmp_path / "identity"
    snapshot.write_bytes(Path(location).read_bytes())
    identity_file.write_text(identity)
    (tmp_path / "kubeconfig").write_text(kubeconfig)
    canary = cluster.command(
        sys.executable, "-m", "talos_stacks.simulator.rehearsal.canary", str(tmp_path / "kubeconfig")
    )
    cluster.down()
    lab = [sys.executable, "-m", "talos_stacks.cli", "rehearse", "--project", str(cluster.project)]
    command = [*lab, "--stack", "lab", "--snapshot", str(snapshot), "--identity", str(identity_file)]
    environment = os.environ | {"LAB_HOME": str(cluster.run.home)}
    result = subprocess.run(command, cwd=CHECKOUT, env=environment, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    assert canary.startswith("canary: the namespace kube-system was created at ") and canary in result.stdout
    assert cluster.journal("etcd-restored") and cluster.journal("violation") == []
    assert not list(cluster.run.home.glob(".*.snapshot")), "the decrypted snapshot must be deleted"
    cluster.down()  # Its API servers would take CPU from the next test.


@pytest.mark.exhaustive
def test_lab_keeps_the_secrets_of_its_own_snapshot(rehearsal, tmp_path):
    identity, snapshot = tmp_path / "identity", str(tmp_path / "own.db.age")
    identity.write_text(settings.new_identity())
    del rehearsal.topology["nodes"][1:3]
    rehearsal.topology["versions"]["kubernetes"] = OLDER_INSTALLED_KUBERNETES
    rehearsal.topology["backup"] = {"recipients": [settings.recipient_of(identity.read_text())], "to": "backups"}
    rehearsal.save()
    with rehearsal.deployed():
        rehearsal.cli("etcd", "snapshot", "--out", snapshot)
        with Path(snapshot).open("rb") as file:
            stored = SnapshotFile(file, identity.read_text())
            stored.check()
        assert len(stored.cas) == 2, "the real API server must publish the Kubernetes CA and the aggregator CA"
        rehearsal.cli("etcd", "restore", snapshot, "--identity", str(identity), "--discard-current", "--yes")
        assert rehearsal.journal("etcd-restored") and rehearsal.journal("left-out") == []


def upgrade_with_kills(cluster: Rehearsal) -> int:
    """Kill each update at its first upgrade event until one succeeds, and return the number of kills.

    An update that begins with the same event as the previous one may go one event further.
    """
    kills, allowed, previous = 0, 1, list[tuple[str, str]]()
    while True:
        since = len(cluster.journal())

        def is_reached(progress: Progress, since: int = since, allowed: int = allowed) -> bool:
            return sum(event in UPGRADE_EVENTS for event in progress.events[since:]) >= allowed

        if kill_when(cluster, is_reached) is None:
            return kills
        recover(cluster)
        kills += 1
        entries = (entry for entry in cluster.journal()[since:] if entry["event"] in UPGRADE_EVENTS)
        first = [(entry["event"], entry["machine"]) for entry in entries][:1]
        allowed, previous = (allowed + 1 if first == previous else 1), first


@pytest.mark.search
@pytest.mark.timeout(3600)
def test_upgrades_killed_after_every_step_install_each_node_once(rehearsal: Rehearsal) -> None:
    """Talos goes from 1.12 to 1.13 to 1.14 with its original contract, and then Kubernetes is upgraded."""
    rehearsal.topology["versions"] = CONTRACT_1_12 | {"kubernetes": OLDER_INSTALLED_KUBERNETES}
    add_load_balancer(rehearsal)
    rehearsal.save()
    with rehearsal.deployed(), assert_available(rehearsal, rehearsal.kubeconfig(), restarts=3 * 3):
        for key, version in (("talos", "v1.13.10"), ("talos", "v1.14.0"), ("kubernetes", INSTALLED_KUBERNETES)):
            since = len(rehearsal.journal())
            rehearsal.topology["versions"][key] = version
            rehearsal.save()
            assert upgrade_with_kills(rehearsal) > 10
            assert sorted(rehearsal.machines_with("installed", since)) == (NODES if key == "talos" else [])
            assert rehearsal.steps() == {}
