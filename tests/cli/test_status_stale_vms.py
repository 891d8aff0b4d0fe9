"""`talos-stacks status` reports the VMs that were given up."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.engine.status.collect import ClusterObservation
from talos_stacks.engine.status.desired import DesiredState
from talos_stacks.engine.status.evaluate import Status
from talos_stacks.lifecycle.health.cluster import NodeReport
from talos_stacks.lifecycle.health.etcd_maintenance import EtcdReport
from talos_stacks.lifecycle.health.members import EtcdCluster
from talos_stacks.platforms.proxmox import status
from talos_stacks.platforms.proxmox.status import query_offline_hosts, query_stale_vms
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.state import StateIndex
from talos_stacks.state.proxmox import HostOutage, mark
from talos_stacks.topology import load
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import Site
from tests.docs.outputs import assert_documented
from tests.e2e.support.small import small_cluster
from tests.simulator.proxmox_api import proxmox_api

CLUSTER = small_cluster("proxmox") | {"manifests": {}}
SUBJECT = "small-worker: its stale VM 121 "


@pytest.fixture(scope="module")
def deployed(tmp_path_factory):
    stack = Deployment(Site("proxmox", tmp_path_factory.mktemp("proxmox")))
    stack.up(CLUSTER)
    mark({"resources": list(stack.state.values())}, HostOutage(stale_vms={"121": "small-worker"}))
    provider = next(item for item in stack.state.values() if item["type"] == "pulumi:providers:proxmoxve")
    for resource in (stack.resource("PoolLegacy", "pool"), stack.resource("VmLegacy", "small-worker")):
        resource["provider"] = f"{provider['urn']}::{provider['id']}"
    return stack


def reported(stack):
    """Return the status's findings and notes about the stale VM."""
    with proxmox_api(stack.site.path, CLUSTER):
        report = asyncio.run(query_stale_vms(StateIndex(stack.state.values())))
    topology = load(CLUSTER)
    nodes = {node.name: NodeReport("no connection") for node in topology.nodes}
    observed = ClusterObservation(nodes, EtcdReport(EtcdCluster.of([]), {}, None), {}, stale_vms=report)
    status = Status.of("small", DesiredState(topology, None, {}), observed)
    parts = status.findings, status.notes
    return tuple([line.removeprefix(SUBJECT).partition(";")[0] for line in part if SUBJECT in line] for part in parts)


@pytest.mark.parametrize(
    ("values", "on_boot", "is_offline", "findings", "notes"),
    [
        ({"running": True}, True, False, ["runs on pve2 with the node's address"], []),
        ({"running": True}, False, False, ["runs on pve2 with the node's address"], []),
        ({"running": False}, True, False, ["starts at boot on pve2 with the node's address"], []),
        ({"running": False}, False, False, [], ["is stopped on pve2"]),
        ({"running": True}, True, True, [], ["is on pve2, which is offline"]),
        ({"name": "database", "pool": None}, True, False, [], []),
        ({"name": "database", "pool": None}, True, True, [], []),
    ],
)
def test_stale_vm_is_a_finding_if_it_runs_or_will(deployed, tmp_path, values, on_boot, is_offline, findings, notes):
    stack = deployed.copy(tmp_path)
    del stack.state[stack.resource("VmLegacy", "small-worker")["urn"]]
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["vms"]["121"] |= {"node": "pve2", **values}
        proxmox["vms"]["121"]["has"]["onBoot"] = on_boot
        proxmox["hosts"]["pve2"] = {"offline": is_offline}
    assert reported(stack) == (findings, notes)


def test_vm_that_is_still_in_the_state_is_not_stale(deployed):
    assert reported(deployed) == ([], [])


def test_offline_host_is_named_for_the_nodes_that_are_silent(deployed, tmp_path):
    stack = deployed.copy(tmp_path)

    def findings(*silent):
        with proxmox_api(stack.site.path, CLUSTER):
            return asyncio.run(query_offline_hosts(StateIndex(stack.state.values()), silent))

    assert findings("small-worker") == []
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["vms"]["121"]["node"] = "pve2"  # The state still has the old host.
        proxmox["hosts"]["pve2"] = {"offline": True}
    assert findings() == []
    (finding,) = findings("small-worker")
    assert_documented("status-host-down", finding)


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (
            asyncio.Event().wait,
            "its API did not answer within 0 s; see docs/how-to/dead-node.md#a-proxmox-ve-host-is-down",
        ),
        (AsyncMock(side_effect=ProxmoxError(401, "authentication failure")), "Proxmox VE: authentication failure"),
    ],
)
def test_host_that_could_not_be_checked_is_a_finding(deployed, monkeypatch, answer, reason):
    monkeypatch.setattr(status, "_TIMEOUT_SECONDS", 0)
    monkeypatch.setattr(Client, "hosts", staticmethod(answer))
    findings = asyncio.run(query_offline_hosts(StateIndex(deployed.state.values()), ["small-worker"]))
    assert findings == [f"cannot check whether a Proxmox VE host is offline: {reason}"]
