"""A running cluster whose Proxmox VE host is down, with one of its three control plane nodes on it."""

import asyncio
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.nodes.proxmox import outage
from talos_stacks.components.update import host_outage

from talos_stacks.lifecycle.health.members import EtcdCluster
from talos_stacks.simulator.fake_providers.proxmoxve import power
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.state.proxmox import mark
from tests.components.platforms import running as support
from tests.components.platforms.engine import Step
from tests.docs.outputs import assert_documented
from tests.e2e.support.small import small_cluster
from tests.reports import reported, request_report

pytestmark = pytest.mark.slow

first_updates, running, without_nodes = support.first_updates, support.running, support.without_nodes
REBUILT = {"host": "pve", "vmId": 1113}


def cluster(**third):
    topology = small_cluster("proxmox") | {"manifests": {}, "allowSchedulingOnControlPlanes": True}
    topology["network"]["vip"] = "10.30.0.110"
    topology["nodes"] = [topology["nodes"][0] | {"name": f"cp-{n}", "address": f"10.30.0.11{n}"} for n in (1, 2, 3)]
    topology["nodes"][2] |= {"host": "pve2", **third}
    return topology


@pytest.fixture
def stack(running, monkeypatch):
    stack = running("proxmox", cluster())
    asyncio.run(power.take_down(Store(stack.site.path), stack.site.machines, "pve2"))
    monkeypatch.setattr(outage, "_query_votes", AsyncMock(return_value=EtcdCluster.of([])))
    return stack


@pytest.fixture
def warnings(monkeypatch):
    lines = []
    monkeypatch.setattr(pulumi.log, "warn", lambda line, *_, **__: lines.append(f"warning: {line}"))
    return lines


def test_node_on_the_dead_host_is_held(stack, warnings):
    assert stack.preview(cluster(memory=8192)) == []
    assert_documented("host-down", "\n".join(warnings))


@pytest.mark.parametrize("probe", ["is_configured", "in_maintenance"])
def test_vm_is_not_given_up_while_its_node_answers(stack, monkeypatch, probe):
    replaced = [stack.resource("VmLegacy", "cp-3")["urn"]]
    for name in ("is_configured", "in_maintenance"):
        monkeypatch.setattr(host_outage, name, AsyncMock(return_value=name == probe))
    with pytest.raises(pulumi.RunError, match=r"cp-3 still answers at 10\.30\.0\.113, so pve2 is only cut off"):
        stack.preview(cluster(**REBUILT), replaced)
    assert stack.steps == []
    getattr(host_outage, probe).return_value = False
    assert Step("replace", "VmLegacy", "cp-3") in stack.preview(cluster(**REBUILT), replaced)


def test_retiring_node_gives_up_its_vm_which_is_stopped_when_the_host_returns(stack, warnings, tmp_path, monkeypatch):
    stack.applied = []
    request_report(tmp_path, monkeypatch)
    stack.preview(cluster(retire=True))
    assert reported().outage.given_up == {"cp-3": "pve2"}
    mark({"resources": list(stack.state.values())}, reported().outage)
    assert Step("delete", "VmLegacy", "cp-3") in stack.up(cluster(retire=True))

    store = Store(stack.site.path)
    asyncio.run(power.bring_up(store, stack.site.machines, "pve2"))
    stack.up(cluster(retire=True))
    assert {number: vm["running"] for number, vm in store.read()["vms"].items()} == {
        "111": True,
        "112": True,
        "113": False,
    }
    assert_documented("host-returned", "\n".join(warnings))
