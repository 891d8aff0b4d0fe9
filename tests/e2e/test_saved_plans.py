"""A saved plan applies on every platform. Pulumi rejects it if a value's secrecy differs between preview and update."""

import json

import pytest

from tests.e2e.support.patches import node_label
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster
from tests.e2e.support.upgrades import set_talos_version
from tests.versions import NEXT_TALOS_PATCH

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]


@pytest.fixture
def start(tmp_path):
    labs = []

    def start(stack="lab", topology=None):
        labs.append(lab := Rehearsal(tmp_path, stack))
        lab.topology = topology or lab.topology
        lab.save()
        lab.start()
        return lab

    yield start
    for lab in labs:
        lab.down()


def plan_and_apply(lab, stack=""):
    lab.save_plan(stack)
    lab.apply_plan(stack)
    plan = json.loads((lab.run.folder / f"plan-{stack or lab.stack}.json").read_text())
    assert "resourcePlans" in plan, "this must be Pulumi's own plan"


@pytest.mark.parametrize("kind", ["bare-metal", "openstack", "proxmox", "scaleway"])
def test_plans_create_grow_and_upgrade_a_cluster(kind, start):
    lab = start(topology=small_cluster(kind))
    plan_and_apply(lab)
    assert len(lab.journal("etcd-bootstrap")) == 1

    since = len(lab.journal())
    lab.topology["nodes"].append({**lab.node("small-worker"), "name": "second-worker", "address": "10.30.0.122"})
    lab.patch("worker/90-label.yaml", node_label("example.net/planned", "yes"))
    lab.save()
    plan_and_apply(lab)
    assert set(lab.machines_with("configuration", since)) == {"small-worker", "second-worker"}

    since = len(lab.journal())
    set_talos_version(lab, NEXT_TALOS_PATCH)
    plan_and_apply(lab)
    assert set(lab.machines_with("reboot", since)) == {node["name"] for node in lab.topology["nodes"]}
    assert lab.steps() == {} and lab.journal("violation") == []


@pytest.mark.needs("versitygw")
def test_plans_create_a_foundation_and_change_its_cluster_with_secret_manifests(start):
    lab = start("staging")
    plan_and_apply(lab, lab.foundation)
    plan_and_apply(lab)

    since = len(lab.journal())
    lab.pulumi("config", "set", "--secret", "scalewayClusterSecretKey", "5b1f0c7e-3a2d-4e69-8c41-9d7a6e0f2b53")
    lab.patch("node/staging-system-01/90-label.yaml", node_label("example.net/planned", "yes"))
    plan_and_apply(lab)
    assert lab.machines_with("configuration", since) == ["staging-system-01"]
    assert lab.steps() == {}
