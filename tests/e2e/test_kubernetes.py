"""The lab stack with the real Kubernetes control plane: what runs there and who asks for it notice no upgrade.

It has a load balancer and a VIP, so that both are asked in the same minutes.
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

from talos_stacks.lifecycle.snapshots import keys
from talos_stacks.machineconfig.charts import with_head
from talos_stacks.topology import load
from tests.e2e.support.beside import beside
from tests.e2e.support.killing import Seen, kill_when, recover
from tests.e2e.support.rehearsal import CHECKOUT, Json, Rehearsal, first_json
from tests.e2e.support.talosctl import extensions

pytestmark = pytest.mark.stack
STEPS = {
    *("installed", "reboot", "boot", "running", "proven", "configuration"),
    *("etcd-up", "apiserver-up", "kubelet-joined"),
}
"""What the provider makes machines do, and what comes of it, in the words of the journal."""
LONGEST_GAP = 60.0
"""Seconds without an answer at a VIP, whose lease runs out 10 s after its holder is gone, on a busy host later."""
BREAKS = 2
"""How often calls may have to be made again when an API server stops."""
MANIFESTS = "controlplane/70-manifests.yaml"
CONFIG_MAP = {"apiVersion": "v1", "kind": "ConfigMap"}
EMBEDDED = {"chart": {"a": "1"}, "folder": {"a": "1"}}
"""The ConfigMaps that the stack file has a new cluster made with."""
VIP = "https://127.0.10.5:6443"


def embed(rehearsal: Rehearsal) -> None:
    """Let the stack file name a chart and a folder, each with a ConfigMap."""
    chart = {"repository": "https://charts.example.net", "version": "1.2.3", "digest": f"sha256:{'0' * 64}"}
    rehearsal.topology["manifests"] = {"charts": {"chart": chart}, "folders": ["own"]}
    texts = {
        name: yaml.safe_dump(CONFIG_MAP | {"metadata": {"name": name}, "data": EMBEDDED[name]}) for name in EMBEDDED
    }
    rehearsal.patch("manifests/own/folder.yaml", texts["folder"])
    rehearsal.patch("manifests/lab/chart.yaml", with_head(load(rehearsal.topology), "chart", texts["chart"]))


def behind_a_load_balancer(rehearsal: Rehearsal) -> None:
    """Give the lab stack one, beside its VIP."""
    rehearsal.topology["endpoint"] = "https://api.lab.example.internal:6443"
    rehearsal.topology["apiServer"] = {"loadBalancers": ["127.0.10.6"]}


@pytest.fixture(autouse=True, scope="module")
def real() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_KUBERNETES", "real")
        patch.setenv("LAB_SPEED", "60")
        yield


@pytest.fixture(scope="module")
def living(tmp_path_factory: pytest.TempPathFactory, real: None) -> Iterator[Rehearsal]:
    """The stack, up."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    rehearsal.topology["versions"]["kubernetes"] = "v1.33.4"
    identity = keys.new_identity()
    rehearsal.topology["backup"] = {"recipients": [keys.recipient_of(identity)], "to": "backups"}
    behind_a_load_balancer(rehearsal)
    embed(rehearsal)
    rehearsal.save()
    with rehearsal.living():
        yield rehearsal


@contextmanager
def watched(living: Rehearsal, *, stopping: int = 3) -> Iterator[None]:
    """Hold what the block does to its promises: pods above their budget, the API there, no invariant broken.

    ``stopping``: how many control planes go down, or have their API server start anew.
    """
    known = living.outputs(secrets=True)["kubeconfig"]
    with (
        beside(living, "tests.e2e.support.watching", kubeconfig=known) as pods,
        beside(living, "tests.e2e.support.probing", kubeconfig=known) as balanced,
        beside(living, "tests.e2e.support.probing", VIP, known) as shared,
    ):
        yield
    print("behind the load balancer:", balanced, "at the VIP:", shared)  # noqa: T201 - docs/operations.md has them
    assert living.journal("violation") == []
    assert pods["looks"] and pods["fewest"] >= 1
    assert balanced["failed"] == [] and balanced["breaks"] <= stopping * BREAKS, balanced
    assert balanced["gap"] < LONGEST_GAP and shared["gap"] < LONGEST_GAP


def kubeconfig(living: Rehearsal) -> str:
    """Write it to a file; return where."""
    file = living.run.folder / "kubeconfig.test"
    file.touch(mode=0o600)
    file.write_text(living.outputs(secrets=True)["kubeconfig"])
    return str(file)


def pinned(living: Rehearsal, *node: str) -> None:
    """Two pods behind a budget that can run on one Node alone, or anywhere from now on."""
    living.command(sys.executable, str(CHECKOUT / "tests/e2e/support/pinned.py"), kubeconfig(living), *node)


def upgraded_through_kills(living: Rehearsal, every: int) -> int:
    """Kill ``up`` whenever machines have done so many steps, until one ends well; return how many were killed.

    A run that begins as the one before did comes one step further.
    """
    killed, further, before = 0, 0, list[tuple[str, str]]()
    while True:
        since = len(living.journal())

        def now(seen: Seen, since: int = since, wanted: int = every + further) -> bool:
            return sum(event in STEPS for event in seen.events[since:]) >= wanted

        if kill_when(living, now) is None:
            return killed
        recover(living)
        killed += 1
        did = [(each["event"], each["machine"]) for each in living.journal()[since:] if each["event"] in STEPS][:every]
        further, before = (further + 1 if did == before else 0), did


def test_an_upgrade_of_talos_stops_at_a_budget_and_goes_on_when_there_is_room(living: Rehearsal) -> None:
    """To another schematic of the same version. The API and the pods are there all the while, a kill included."""
    before = len(living.journal())
    pinned(living, "lab-worker-01")
    with watched(living):
        living.topology["images"]["default"]["extensions"].append("siderolabs/qemu-guest-agent")
        living.topology["rollout"] = {"drain": {"timeout": 15}}
        living.save()
        said = living.up(fails=True)
        assert [each.suffixes for each in (living.run.folder / "snapshots").iterdir()] == [[".db", ".age"]]
        assert "lab-worker-01: pods are still on it after 1" in said and "default/pinned-" in said
        assert "violate the pod's disruption budget" in said and "make room for them elsewhere" in said
        pinned(living)
        del living.topology["rollout"]
        living.save()
        stopped = len(living.journal())
        assert kill_when(living, lambda seen: "installed" in seen.events[stopped:])
        recover(living)
        living.up()
    assert extensions(living) == [["iscsi-tools", "qemu-guest-agent", "util-linux-tools"]] * 5
    entries = living.journal()[before:]
    for event in ("installed", "reboot"):
        machines = sorted(entry["machine"] for entry in entries if entry["event"] == event)
        assert machines == sorted(node["name"] for node in living.topology["nodes"])
    assert living.steps() == {}


def test_kubernetes_goes_up_one_minor_version_with_its_manifests_though_the_run_is_killed(living: Rehearsal) -> None:
    assert config_maps(living) == EMBEDDED
    before = len(living.journal())
    living.topology["versions"]["kubernetes"] = "v1.34.3"
    embed(living)  # a chart is rendered for a minor version
    living.patch(MANIFESTS, manifests(first={"a": "1"}))
    living.save()

    def half_way(seen: Seen) -> bool:
        return seen.events[before:].count("configuration") >= len(living.topology["nodes"])

    with watched(living):
        assert kill_when(living, half_way)
        recover(living)
        living.up()
    assert not [entry for entry in living.journal()[before:] if entry["event"] == "reboot"]
    assert config_maps(living) == EMBEDDED | {"first": {"a": "1"}}
    assert living.steps() == {}


def test_a_control_plane_is_replaced_and_the_api_stays(living: Rehearsal) -> None:
    with watched(living, stopping=1):
        where = ("--project", str(living.project), "--stack", "lab")
        living.command(sys.executable, "-m", "talos_stacks.cli", "replace", "lab-controlplane-02", *where, "--yes")
    assert living.steps() == {}


@pytest.mark.exhaustive
def test_a_worker_that_retires_is_reset_only_when_its_pods_have_gone(living: Rehearsal) -> None:
    name, before = "lab-worker-02", len(living.journal("reset"))
    living.fault(name, "budget-at-zero")
    living.topology["rollout"] = {"drain": {"timeout": 5}}
    living.node(name)["retire"] = True
    living.save()
    where = ("--project", str(living.project), "--stack", "lab")
    said = living.command(sys.executable, "-m", "talos_stacks.cli", "reset", name, *where, "--yes", fails=True)
    assert f"{name}: pods are still on it" in said and not living.journal("reset")[before:]
    living.clear(name, "budget-at-zero")
    del living.topology["rollout"]
    living.save()
    with watched(living, stopping=0):
        living.up()
    assert [each["machine"] for each in living.journal("reset")[before:]] == [name]


def manifests(**contents: Json) -> str:
    """A patch with an inline manifest of each name, which has a ConfigMap of that name."""
    empty = {"annotations": None, "labels": None, "namespace": None}  # as charts leave them
    listed = [
        {"name": name, "contents": yaml.safe_dump({**CONFIG_MAP, "metadata": {"name": name, **empty}, "data": data})}
        for name, data in contents.items()
    ]
    return yaml.safe_dump({"cluster": {"inlineManifests": listed}})


def config_maps(living: Rehearsal, *write: str) -> Json:
    """Return the data of each ConfigMap by its name, after somebody else has written to one."""
    kubeconfig = living.run.folder / "config-maps.kubeconfig"
    kubeconfig.touch(mode=0o600)
    kubeconfig.write_text(living.outputs(secrets=True)["kubeconfig"])
    return first_json(living.command(sys.executable, "-m", "tests.e2e.support.config_maps", str(kubeconfig), *write))


@pytest.mark.exhaustive
def test_kubernetes_follows_the_manifests_of_the_patches_and_leaves_what_others_took_over(living: Rehearsal) -> None:
    living.patch(MANIFESTS, manifests(first={"a": "1", "b": "1"}, old={"a": "1"}, theirs={"a": "1"}))
    living.up()
    assert config_maps(living) == EMBEDDED | {"first": {"a": "1", "b": "1"}, "old": {"a": "1"}, "theirs": {"a": "1"}}
    config_maps(living, "theirs", "argocd-controller", "a=argo")

    living.patch(MANIFESTS, manifests(first={"a": "2"}, new={"a": "1"}, theirs={"a": "2"}))
    said = living.pulumi("preview", "--diff", "--non-interactive")
    for line in ("manifest first: changed", "manifest new: added", "took it over: ConfigMap old"):
        assert line in said
    assert kill_when(living, lambda seen: "Manifests manifests" in seen.pending)
    recover(living)
    said = living.up()
    assert config_maps(living) == EMBEDDED | {"first": {"a": "2"}, "new": {"a": "1"}, "theirs": {"a": "argo"}}
    assert "ConfigMap default/theirs of the manifest theirs: argocd-controller took over" in said
    assert living.steps() == {}

    config_maps(living, "new", "talosctl", "a=by hand")
    assert living.steps("--refresh") == {"Manifests manifests": "update"}
    living.patch(MANIFESTS, manifests(first={"a": "1", "b": "1"}))
    living.up()
    assert config_maps(living) == EMBEDDED | {"first": {"a": "1", "b": "1"}, "theirs": {"a": "argo"}}
    assert living.steps("--refresh") == {} and living.journal("violation") == []


@pytest.mark.exhaustive
def test_a_restore_is_rehearsed_by_one_command_that_reads_a_canary(living: Rehearsal, tmp_path: Path) -> None:
    """In another lab: it has other machine secrets than the cluster of the snapshot, as with a real cluster."""
    identity = keys.new_identity()
    living.topology["backup"] = {"recipients": [keys.recipient_of(identity)], "to": "backups"}
    living.save()
    where = ("--project", str(living.project), "--stack", "lab")
    said = living.command(sys.executable, "-m", "talos_stacks.cli", "etcd", "snapshot", *where, "--output", "json")
    snapshot, file = tmp_path / "snapshot.db.age", tmp_path / "identity"
    snapshot.write_bytes(Path(json.loads(said)["where"]).read_bytes())
    file.write_text(identity)
    canary = living.command(sys.executable, "-m", "talos_stacks.simulator.canary", kubeconfig(living))
    living.down()
    command = [
        sys.executable,
        "-m",
        "talos_stacks.simulator",
        "--project",
        str(living.project),
        "restore",
        "lab",
        str(snapshot),
    ]
    environment = os.environ | {"LAB_HOME": str(living.run.home)}
    ended = subprocess.run(
        [*command, "--identity", str(file)], cwd=CHECKOUT, env=environment, capture_output=True, text=True, check=False
    )
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert canary.startswith("canary: the namespace kube-system was made at ") and canary in ended.stdout
    assert living.journal("etcd-restored") and living.journal("violation") == []
    assert not list(living.run.home.glob(".*.snapshot")), "what was decrypted is gone"


@pytest.mark.exhaustive
@pytest.mark.timeout(7200)
def test_all_the_way_through_kills_after_every_step_each_machine_is_installed_once(rehearsal: Rehearsal) -> None:
    """Talos 1.12 to 1.13 to 1.14, under the contract that it began with, and then Kubernetes."""
    rehearsal.topology["versions"] = {"talos": "v1.12.4", "kubernetes": "v1.34.4", "contract": "v1.12"}
    behind_a_load_balancer(rehearsal)
    rehearsal.save()
    with rehearsal.living(), watched(rehearsal, stopping=3 * 3):
        for key, version in (("talos", "v1.13.10"), ("talos", "v1.14.0"), ("kubernetes", "v1.35.4")):
            before = len(rehearsal.journal())
            rehearsal.topology["versions"][key] = version
            rehearsal.save()
            assert upgraded_through_kills(rehearsal, every=1) > 10
            installed = [each["machine"] for each in rehearsal.journal()[before:] if each["event"] == "installed"]
            names = [node["name"] for node in rehearsal.topology["nodes"]] if key == "talos" else []
            assert sorted(installed) == sorted(names)
            assert rehearsal.steps() == {}
