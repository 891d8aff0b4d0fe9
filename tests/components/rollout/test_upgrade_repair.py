"""After a failed update, an unhealthy node gets its correction before an upgrade, and no other node does."""

from dataclasses import replace

import pytest

from talos_stacks.machineconfig.config_images import kubernetes_images
from tests.components.rollout.memory_updates import Commit

pytestmark = pytest.mark.slow

START = Commit(nodes=("cp1", "w1"), timeout=30)
UPGRADE = replace(START, kubernetes="v1.36.3")
NETWORK = ("worker", "{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: accept}")


def kubelet_flag(value):
    return ("worker", f"machine: {{kubelet: {{extraArgs: {{provider-id: {value}}}}}}}")


def images_of(stack, name):
    return kubernetes_images(stack.memory[name].config)


async def test_only_the_component_that_has_failed_goes_before_the_preflight(deploy, plan):
    stack = deploy(START)
    stack.memory.defects.kubelet.add("kubelet:v1.36.3")
    assert not (await stack.up(plan(UPGRADE))).is_success
    before = images_of(stack, "cp1")
    stack.memory["w1"].power_off()
    assert not (await stack.up(plan(replace(START, kubernetes="v1.36.4")))).is_success
    assert images_of(stack, "cp1") == before | {"kubelet": "ghcr.io/siderolabs/kubelet:v1.36.4"}


async def test_kubelet_does_not_go_ahead_to_the_next_minor_version(deploy, plan):
    stack = deploy(replace(START, kubernetes="v1.35.2"))
    stack.memory.defects.kubelet.add("kubelet:v1.35.3")
    assert not (await stack.up(plan(replace(START, kubernetes="v1.35.3")))).is_success
    before = images_of(stack, "cp1")
    assert "nothing was upgraded" in (await stack.up(plan(START))).summary
    assert images_of(stack, "cp1") == before


async def test_control_planes_that_all_seem_unhealthy_are_left_alone(deploy, plan):
    start = replace(START, nodes=("cp1", "cp2", "cp3", "w1"))
    stack = deploy(start)
    stack.memory.max_calls = 20_000
    for node in stack.memory.control_planes:
        stack.memory[node.name].is_api_ready = False
    for _ in range(2):
        assert not (await stack.up(plan(replace(start, kubernetes="v1.36.3", site="south")))).is_success
    assert stack.memory.changes == []


async def test_correction_with_a_network_change_is_not_applied_without_its_trial(deploy, plan):
    stack = deploy(START)
    stack.memory.defects.kubelet.add("defective")
    assert not (await stack.up(plan(replace(START, patches=(kubelet_flag("defective"),))))).is_success
    outcome = await stack.up(plan(replace(UPGRADE, patches=(NETWORK,))))
    assert "run `up` without the upgrade first" in outcome.summary
    assert "defective" in stack.memory["w1"].config
