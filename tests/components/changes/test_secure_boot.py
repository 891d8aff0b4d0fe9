"""Secure Boot on OpenStack needs a waiver, unless the cluster already has it."""

import pytest
from talos_stacks.components.changes.analysis import ERRORS, analyze
from talos_stacks.components.changes.change import StackChange

from talos_stacks.machineconfig import make_plan
from talos_stacks.state.deployed import DeployedState
from tests.components.changes.small_stacks import Small
from tests.components.changes.support import PLATFORM, deployed_resources, read_state
from tests.e2e.support.small import small_cluster

CHECK = "secure-boot-firmware"


@pytest.fixture
def plan(tmp_path):
    def make(image=None, *, kind="openstack", secure=(0, 1), **keys):
        raw = small_cluster(kind) | {"images": {"default": {}, "signed": {"secureBoot": True, **(image or {})}}} | keys
        del raw["manifests"]
        for index in secure:
            raw["nodes"][index]["image"] = "signed"
        return make_plan(raw, patches=tmp_path)

    return make


def rejected(desired, deployed=None):
    state = read_state(deployed_resources(deployed)) if deployed else DeployedState()
    errors = analyze(StackChange(state, desired, PLATFORM), ERRORS)
    return [node for error in errors if error.check == CHECK for node in error.location.nodes]


def test_first_use_is_rejected_in_a_new_and_in_a_running_cluster(plan):
    assert [warning.check for warning in plan().warned] == [CHECK]
    assert rejected(plan()) == ["small-controlplane", "small-worker"]
    assert rejected(plan(secure=[1]), deployed=plan(secure=[])) == ["small-worker"]


def test_waiver_accepts_it_without_a_warning(plan):
    waived = plan(waivers=[{"check": CHECK, "reason": "the firmware has no keys"}])
    assert rejected(waived) == [] and CHECK not in [warning.check for warning in waived.warned]
    waiver = {"check": CHECK, "node": "small-worker", "reason": "its hosts have our key"}
    assert rejected(plan(waivers=[waiver])) == ["small-controlplane"]


@pytest.mark.parametrize("image", [{}, {"installer": "registry.example.net/talos/installer"}])
def test_cluster_that_has_booted_with_it_is_not_blocked(plan, image):
    assert rejected(plan(image), deployed=plan(image)) == []
    assert rejected(plan(image), deployed=plan(image, secure=[0])) == []


def test_other_platforms_need_no_waiver(plan):
    assert rejected(plan(kind="proxmox")) == []


def test_imported_server_has_already_booted_with_it(between):
    keys = {"images.default": {"secureBoot": True}, "secrets": {"importFrom": "secrets.yaml"}}
    stack = Small(
        keys=keys,
        kind="openstack",
        cp1={"adopt": "5f0e7c52-3b1d-4d43-9c55-2f1d8c1e7a91", "port": "5f0e7c52-3b1d-4d43-9c55-2f1d8c1e7a92"},
    )
    assert rejected(between(stack, stack).plan) == []


def test_own_installer_of_a_deployed_node_counts_only_with_secure_boot(between):
    images = {"images": {"default": {"installer": "registry.example.net/talos"}, "signed": {"secureBoot": True}}}
    old, new = Small("cp1", images, kind="openstack"), Small(keys=images, kind="openstack", w1={"image": "signed"})
    assert CHECK in [error.check for error in analyze(between(old, new), ERRORS)]
