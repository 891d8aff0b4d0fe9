"""Instances in the zones of a Scaleway region, and the rebuild of a lost state, with the fake provider."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pulumi
import pytest

from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.images import upload
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.machineconfig import make_plan
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from talos_stacks.state.kept_settings import in_machine_zones
from talos_stacks.topology import load
from tests.advice.reading import named_in
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster
from tests.simulator.scaleway_api import LabApi, answer_with
from tests.versions import TALOS

pytestmark = pytest.mark.slow

ZONES = ("fr-par-1", "fr-par-2", "fr-par-3")
NETWORK = {"privateNetwork": "6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01", "gateway": {"address": "203.0.113.10"}}


def cluster(zones: tuple[str, ...] = ZONES, **platform: Any) -> Any:
    """Return a control plane node in each zone, and a worker with a volume in the second."""
    raw = small_cluster("scaleway")
    raw["platform"] |= NETWORK | platform
    del raw["images"], raw["manifests"]
    raw["endpoint"] = "https://k8s.example.net:6443"
    control_plane, worker = raw["nodes"]
    raw["nodes"] = [control_plane | {"name": f"cp-{n}", "address": f"10.30.0.1{n}"} for n in (1, 2, 3)]
    raw["nodes"].append(worker | {"name": "worker", "volumes": {"data": {"size": 50}}})
    if zones:
        raw["zones"] = {zone: {} for zone in zones}
        for node, zone in zip(raw["nodes"], (*zones, zones[1]), strict=True):
            node["zone"] = zone
    return raw


def deploy(folder: Path, raw: Any) -> Deployment:
    deployment = Deployment(Site("scaleway", folder, raw))
    deployment.up(raw)
    return deployment


@pytest.fixture(scope="module")
def first(tmp_path_factory: pytest.TempPathFactory) -> Deployment:
    """A cluster whose Instances are all in `platform.zone`."""
    return deploy(tmp_path_factory.mktemp("site"), cluster(()))


@pytest.fixture
def stack(first: Deployment, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Deployment:
    answer_with(monkeypatch, LabApi(tmp_path))
    return first.copy(tmp_path)


@pytest.fixture
def warnings(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    logged: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", logged.append)
    return logged


def zones_of(stack: Deployment, kind: str) -> list[str]:
    resources = StateIndex(stack.state.values()).recorded(kind)
    return [resources[name].outputs["zone"] for name in sorted(resources)]


def test_everything_zonal_is_created_in_its_nodes_zone(tmp_path: Path) -> None:
    stack = deploy(tmp_path, cluster())
    assert zones_of(stack, "Server") == zones_of(stack, "PrivateNic") == [*ZONES, "fr-par-2"]
    assert zones_of(stack, "PlacementGroup") == [*ZONES, "fr-par-2"]
    assert zones_of(stack, "Image") == zones_of(stack, "Snapshot") == [*ZONES]
    assert zones_of(stack, "Volume") == ["fr-par-2"]
    stack.refresh()
    assert stack.preview(cluster()) == stack.preview(cluster(())) == []
    with pytest.raises(pulumi.RunError, match=r"platform\.zone: fr-par-2 would delete .*; restore fr-par-1"):
        stack.preview(cluster(zone="fr-par-2"))


def test_existing_instance_stays_with_a_warning_and_moves_as_that_says(stack: Deployment, warnings: list[str]) -> None:
    stack.refresh()
    raw = cluster()
    assert stack.up(raw) == []
    assert [warning.partition(" and fails")[0] for warning in warnings if "is not applied" in warning] == [
        "nodes[1].zone: fr-par-2 is not applied: cp-2 stays in fr-par-1",
        "nodes[2].zone: fr-par-3 is not applied: cp-3 stays in fr-par-1",
        "nodes[3].zone: fr-par-2 is not applied: worker stays in fr-par-1",
    ]
    zone = named_in(
        str(warnings), r"add a node in (\S+), copy its data, and set `retire: true` on worker, which erases"
    )
    raw["nodes"].append(raw["nodes"][3] | {"name": "worker-2", "address": "10.30.0.122", "zone": zone})
    assert {step.operation for step in stack.up(raw)} == {"create"}
    raw["nodes"][3]["retire"] = True
    warnings.clear()
    deleted = {step.name for step in stack.up(raw) if step.kind in ("Server", "Volume")}
    assert deleted == {"worker", "worker-data"} and "worker stays" not in str(warnings)
    assert zones_of(stack, "Server") == [*["fr-par-1"] * 3, "fr-par-2"]


def test_successor_of_a_lost_instance_is_created_beside_its_volumes(stack: Deployment) -> None:
    things = json.loads(stack.site.path.read_text())["things"]
    lost = stack.resource("Server", "worker")["id"]
    kept = {key: entry for key, entry in things.items() if not key.startswith(lost)}
    stack.site.path.write_text(json.dumps({"things": kept}))
    stack.refresh()
    assert set(stack.preview(cluster())) == {Step("create", kind, "worker") for kind in ("Server", "PrivateNic")}


def lose_state(stack: Deployment) -> Any:
    """Leave an empty state that is being rebuilt, and return a stack file whose zones the Instances are not in."""
    raw = cluster()
    parts = {"id": "Server", "privateNic": "PrivateNic", "address": "Ip"}
    for node in raw["nodes"]:
        node["adopt"] = {key: stack.resource(kind, node["name"])["id"][-36:] for key, kind in parts.items()}
    raw["nodes"][3]["volumes"]["data"]["adopt"] = stack.resource("Volume", "worker-data")["id"][-36:]
    stack.state.clear()
    stack.secrets["recoveredSecrets"] = write_secrets_yaml(generate_secrets("v1.6"))
    return raw


@pytest.mark.parametrize(("files", "operation"), [([f"talos-{TALOS}-image.qcow2"], "import"), (None, "create")])
def test_rebuild_imports_the_bucket_and_finds_the_instances_in_their_zone(
    stack: Deployment, monkeypatch: pytest.MonkeyPatch, files: list[str] | None, operation: str
) -> None:
    monkeypatch.setattr(upload, "list_bucket", AsyncMock(return_value=files))
    steps = stack.preview(lose_state(stack))
    assert Step(operation, "Bucket", "images") in steps
    assert {step.operation for step in steps if step.kind in ("Server", "PrivateNic", "Volume")} == {"import", "update"}


def test_rebuild_does_not_take_over_a_bucket_with_other_files(
    stack: Deployment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(upload, "list_bucket", AsyncMock(return_value=["backups"]))
    with pytest.raises(pulumi.RunError, match=r"imageBucket: \S+ has files that are no boot images, such as backups"):
        stack.preview(lose_state(stack))


def test_rebuild_does_not_take_over_a_bucket_that_it_cannot_list(
    stack: Deployment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(upload, "list_bucket", AsyncMock(side_effect=OperationError("timed out")))
    with pytest.raises(pulumi.RunError, match=r"cannot be listed.*timed out; run `recover` again"):
        stack.preview(lose_state(stack))


LABELED = {
    "field": "version: v1alpha1\nmachine:\n    nodeLabels:\n        topology.kubernetes.io/zone: {}\n",
    "document": "version: v1alpha1\nmachine:\n    type: worker\n---\napiVersion: v1alpha1\nkind: KubeNodeConfig\n"
    "labels:\n    topology.kubernetes.io/zone: {}\n",
}


@pytest.mark.parametrize("form", LABELED)
def test_no_node_gets_the_label_of_a_zone_that_it_is_not_in(first: Deployment, tmp_path: Path, form: str) -> None:
    applied = {"cp-2": "fr-par-2", "cp-3": "fr-par-1"}
    nodes = {name: AppliedConfig(name, "", LABELED[form].format(zone)) for name, zone in applied.items()}
    state = replace(DeployedState.of(StateIndex(()), platform=StateIndex(first.state.values())), nodes=nodes)
    plan = in_machine_zones(make_plan(cluster(), patches=tmp_path), state)
    texts = {name: "".join(patch.text for patch in patches) for name, patches in plan.patches.items()}
    labels = {name: [zone for zone in ZONES if zone in text] for name, text in texts.items()}
    assert labels == {"cp-1": ["fr-par-1"], "cp-2": ["fr-par-2"], "cp-3": ["fr-par-1"], "worker": ["fr-par-1"]}
    assert RolloutOrder.of(plan.topology).group_of("worker").zone == "fr-par-1"


def test_zone_that_scaleway_lacks_in_the_region_is_only_a_label() -> None:
    topology = load(cluster(("rack-a", "nl-ams-1", "fr-par-4")))
    assert {topology.platform.zone_of(node) for node in topology.nodes} == {"fr-par-1"}
    assert [str(warning).partition(", so it is only a label")[0] for warning in topology.warnings] == [
        "zones.rack-a: is not a Scaleway zone",
        "zones.nl-ams-1: is outside fr-par, the region of the private network",
        "zones.fr-par-4: is not a Scaleway zone",
    ]


def test_warning_names_what_fails_with_the_platforms_zone() -> None:
    raw = cluster(loadBalancer="LB-S")
    raw |= {"endpoint": "https://10.30.0.5:6443", "apiServer": {"loadBalancers": ["10.30.0.5"]}}
    raw["network"]["discovery"] = False
    (warning,) = map(str, load(raw).warnings)
    assert all(part in warning for part in ("public gateway", "the load balancer", "workers lose the Kubernetes API"))
