"""The behavior that an upgraded node keeps, from what the nodes report."""

from dataclasses import replace
from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.changes.analysis import next_record
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.update import observe

from talos_stacks.machineconfig import make_plan
from talos_stacks.state import StateIndex
from tests.components.changes.support import PLATFORM, ROOT, deployed_resources, errors, notes, read_state, warnings
from tests.e2e.support.small import small_cluster
from tests.versions import CONTRACT_1_13, CONTRACT_1_14

pytestmark = pytest.mark.slow

OLD, NEW = CONTRACT_1_13, CONTRACT_1_13 | {"talos": CONTRACT_1_14["talos"]}
NODES = CONTROL_PLANE, WORKER = ["small-controlplane", "small-worker"]
CLOUDFLARE = ["time.cloudflare.com"]
TIME_SERVERS = ("machine", "time", "servers")


def plan_of(versions, *, has_third_node=False, **keys):
    """Return the plan of a stack whose nodes use DHCP."""
    cluster = small_cluster("bare-metal") | {"versions": versions} | keys
    if has_third_node:
        cluster["nodes"].append(cluster["nodes"][1] | {"name": "added", "address": "10.30.0.122"})
    return make_plan(cluster, patches=ROOT / "patches")


@pytest.fixture
def update(monkeypatch):
    """A function that returns the observed change from an earlier change, or from a plan, to a plan."""
    monkeypatch.setattr(observe, "_read_host_paths", AsyncMock(return_value={}))

    async def run(before, plan, servers=None, is_preview=False):
        async def query(_change, names, _read):
            reported = dict.fromkeys(NODES, CLOUDFLARE) if servers is None else servers
            return {name: reported[name] for name in names if name in reported}

        monkeypatch.setattr(observe, "_query", query)
        monkeypatch.setattr("pulumi.runtime.is_dry_run", lambda: is_preview)
        if isinstance(before, StackChange):
            state = replace(read_state(deployed_resources(before.plan)), record=next_record(before))
        else:
            state = read_state(deployed_resources(before))
        change, _ = await observe.observe(StackChange(state, plan, PLATFORM), plan, StateIndex([]))
        return change

    return run


def setting(change, *path):
    return {node.name: change.render(node).find(*path) for node in change.topology.nodes}


def changed_nodes(change):
    return [node.name for old, node in change.existing_nodes if old.text != change.render_text(node)]


async def test_upgrade_keeps_plain_ntp_and_no_search_domains_from_then_on(update):
    upgrade = await update(plan_of(OLD), plan_of(NEW))
    assert errors(upgrade) == [] and sum("keeps the old behavior" in note for note in notes(upgrade)) == 2
    assert setting(upgrade, *TIME_SERVERS) == dict.fromkeys(NODES, CLOUDFLARE)
    assert setting(upgrade, "machine", "network", "searchDomains") == {name: [] for name in NODES}

    later = await update(upgrade, plan_of(NEW), servers={})
    assert changed_nodes(later) == notes(later) == []
    grown = await update(later, plan_of(NEW, has_third_node=True))
    assert setting(grown, *TIME_SERVERS)["added"] == CLOUDFLARE
    raised = await update(later, plan_of(CONTRACT_1_14))
    assert next_record(raised).kept == next_record(upgrade).kept


async def test_cluster_that_runs_the_new_version_stays_as_it_is(update):
    assert changed_nodes(await update(plan_of(NEW), plan_of(NEW))) == []


async def test_revert_of_the_upgrade_restores_the_old_config(update):
    reverted = await update(await update(plan_of(OLD), plan_of(NEW)), plan_of(OLD))
    assert reverted.plan.patches == plan_of(OLD).patches and next_record(reverted).kept == {}


async def test_waiver_for_one_update_ends_the_old_behavior(update):
    upgrade = await update(plan_of(OLD), plan_of(NEW))
    waived = await update(upgrade, plan_of(NEW, waivers=[{"check": "time-server-nts", "reason": "port is open"}]))
    assert setting(waived, *TIME_SERVERS) == dict.fromkeys(NODES) and warnings(waived) == []
    assert changed_nodes(await update(waived, plan_of(NEW))) == []


async def test_time_servers_from_dhcp_are_not_overridden(update):
    upgrade = await update(plan_of(OLD), plan_of(NEW), servers={CONTROL_PLANE: CLOUDFLARE, WORKER: ["10.30.0.2"]})
    assert errors(upgrade) == [] and setting(upgrade, *TIME_SERVERS) == {CONTROL_PLANE: CLOUDFLARE, WORKER: None}
    grown = await update(upgrade, plan_of(NEW, has_third_node=True))
    assert setting(grown, *TIME_SERVERS)["added"] is None


async def test_silent_node_with_dhcp_stops_the_update_but_not_its_preview(update):
    servers = {CONTROL_PLANE: CLOUDFLARE}
    assert errors(await update(plan_of(OLD), plan_of(NEW), servers, is_preview=True)) == []
    (error,) = errors(await update(plan_of(OLD), plan_of(NEW), servers))
    assert f"changes {WORKER}: " in error and error.endswith("[time-server-nts]")


async def test_release_that_cannot_clear_the_search_domains_needs_a_choice(update):
    (error,) = errors(await update(plan_of(OLD), plan_of(NEW | {"talos": "v1.14.0"})))
    assert error.endswith("[dhcp-search-domains]")
