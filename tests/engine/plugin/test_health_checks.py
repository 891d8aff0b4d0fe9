"""The provider runs the stack's current health checks, which are its own configuration and no input of a resource."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
from pulumi.provider.experimental.property_value import PropertyValue

from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin.resources import cluster, nodes
from talos_stacks.engine.plugin.resources.base import Call
from talos_stacks.engine.plugin.server import Plugin
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget, NodeImages
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation
from talos_stacks.lifecycle.workload.spec import HealthChecks
from tests.components.mocked import requests
from tests.examples import lab_cluster
from tests.lifecycle.node.outages import TARGET, steps
from tests.memory_cluster.storage import CEPH_CHECKS, Ceph

URN = "urn:pulumi:lab::talos-stacks::talos-lifecycle:index:Release::w1"


async def upgrade_talos(memory, call):
    inputs = memory.task(TalosInstallation, "w1", **TARGET).properties()
    await nodes.ReleaseResource().update(inputs, inputs, call)


async def remove(memory, call):
    await nodes.MembershipResource().delete(memory.task(Membership, "w1", labels=(), reboot=True).properties(), call)


@pytest.mark.parametrize("step", [upgrade_talos, remove])
async def test_failing_check_stops_the_step_before_it_changes_a_worker(memory, step):
    Ceph(memory).degrade()
    with pytest.raises(OperationError, match="CephCluster"):
        await step(memory, Call(lambda: memory.credentials, memory.report, health_checks=CEPH_CHECKS))
    assert [change for change in steps(memory) if change.endswith("w1")] == []


async def test_kubernetes_upgrade_gets_the_checks_for_its_soak(memory, monkeypatch):
    monkeypatch.setattr(cluster, "upgrade_kubernetes", upgrade := AsyncMock())
    images = {"kubelet": "ghcr.io/siderolabs/kubelet:v1.36.3"}
    inputs = KubernetesTarget("v1.36.3", (NodeImages(memory["cp1"].ref, True, images),), 4, True).properties()
    call = Call(lambda: memory.credentials, memory.report, health_checks=CEPH_CHECKS)
    await cluster.KubernetesResource().update(inputs, inputs, call)
    assert upgrade.await_args.args[0].health_checks == CEPH_CHECKS


async def test_each_call_gets_the_checks_of_the_configuration():
    plugin = Plugin(Mock())
    await plugin.configure(SimpleNamespace(args={"healthChecks": PropertyValue(CEPH_CHECKS.text)}))
    assert plugin._call(URN).health_checks == CEPH_CHECKS


@pytest.mark.slow
def test_program_configures_the_provider_with_the_checks_of_the_stack_file_as_a_secret():
    stack = lab_cluster() | {"rollout": {"healthChecks": ["rook-ceph"]}}
    config = requests(stack, preview=True)["talos-lifecycle", "machines"].object
    assert HealthChecks.parse(config["healthChecks"]["value"]).checks == CEPH_CHECKS.checks
