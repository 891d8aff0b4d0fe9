"""What each preset waits for around a node's outage, on the status that its operator reports."""

from functools import partial

import pytest

from talos_stacks.lifecycle.workload.copy_record import CONFIG_MAP
from talos_stacks.lifecycle.workload.longhorn import REPAIR_SECONDS
from talos_stacks.lifecycle.workload.spec import SKIP, Check, HealthChecks, WorkloadCheck
from tests.lifecycle.node.outages import outage_of, refusal, run, steps
from tests.memory_cluster.errors import HttpError
from tests.memory_cluster.operators import ROOK_DEFAULTS, THEN, report_ceph, report_database, report_volume

BRIEF, PATIENT = HealthChecks(timeout=20), HealthChecks()
WORKERS = ("w1", "w2", "w3")
both_systems = pytest.mark.parametrize("report", [report_volume, report_database])


@pytest.fixture
def memory(memory, monkeypatch):
    monkeypatch.delenv(SKIP, raising=False)
    memory.add("w3", "worker")
    memory.add("w4", "worker")
    return memory


async def upgrade(memory, name, checks=BRIEF):
    await run(memory, "upgrade", name, health_checks=checks)
    assert memory[name].boots == 2


async def refusal_before_drain(memory, name, checks=BRIEF):
    memory.changes.clear()
    message = await refusal(memory, "upgrade", name, health_checks=checks)
    assert steps(memory) == []
    return message


def entries(memory):
    return memory.kubernetes.objects["configmaps"].get(CONFIG_MAP, {}).get("data") or {}


@pytest.mark.parametrize(
    ("checks", "health"),
    [
        ({}, "HEALTH_WARN"),
        ({"AUTH_INSECURE_SERVICE_TICKETS": ""}, "HEALTH_ERR"),
        ({"RECENT_CRASH": "", "MON_DISK_LOW": "", "PG_NOT_DEEP_SCRUBBED": "", "TOO_MANY_PGS": ""}, "HEALTH_WARN"),
        ({"OSDMAP_FLAGS": "noout,noscrub flag(s) set"}, "HEALTH_WARN"),
        ({"POOL_NO_REDUNDANCY": "muted"}, "HEALTH_OK"),
    ],
)
async def test_default_rook_and_other_warnings_that_no_reboot_changes_pass(memory, checks, health):
    report_ceph(memory, ROOK_DEFAULTS | checks, health)
    await upgrade(memory, "w1")


@pytest.mark.parametrize("code", ["PG_DEGRADED", "OSD_DOWN", "MON_DOWN", "error", "CODE_OF_A_LATER_CEPH"])
async def test_default_rook_still_holds_up_a_node_for_any_other_check(memory, code):
    report_ceph(memory, ROOK_DEFAULTS | {code: ""})
    message = await refusal_before_drain(memory, "w1")
    assert f"HEALTH_WARN ({code})" in message and "{preset: rook-ceph, enabled: false}" in message


async def test_ceph_that_is_being_deleted_or_has_never_run_is_ignored_even_if_listed(memory):
    listed = HealthChecks((Check("rook-ceph"),), timeout=20)
    report_ceph(memory, {"OSD_DOWN": ""}, deletionTimestamp=THEN)
    await upgrade(memory, "w1", listed)
    report_ceph(memory, {}, health="")
    await upgrade(memory, "w2", listed)


@pytest.mark.parametrize(
    ("report", "remedy"),
    [
        (partial(report_ceph, checks={"POOL_NO_REDUNDANCY": ""}), "raise the size of each pool"),
        (partial(report_ceph, checks={"OSDMAP_FLAGS": "noout,norecover flag(s) set"}), "`ceph osd unset`"),
        (partial(report_volume, good=["w1"]), "lower the volume's numberOfReplicas"),
        (partial(report_database, ready=WORKERS, phase="Waiting for user action"), "`kubectl cnpg promote`"),
        (partial(report_database, ready=WORKERS, phase="Not enough disk space"), "enlarge the volumes"),
    ],
)
async def test_state_that_needs_a_person_fails_at_once_with_its_remedy(memory, report, remedy):
    report(memory)
    start = memory.clock.now
    assert remedy in await refusal_before_drain(memory, "w1", PATIENT)
    assert memory.clock.now - start < 5


async def test_three_longhorn_replicas_on_two_workers_pass_and_each_rebuild_is_awaited(memory):
    report_volume(memory, ["w1", "w2"])
    for name, other in (("w1", "w2"), ("w2", "w1")):

        def rebuild_slowly(name=name, other=other):
            report_volume(memory, [other], [name])
            memory.clock.later(100, partial(report_volume, memory, ["w1", "w2"]))

        memory.after(f"Reboot {name}", rebuild_slowly)
        start = memory.clock.now
        await upgrade(memory, name, PATIENT)
        assert memory.clock.now - start >= 100
    assert entries(memory) == {}


async def test_database_that_never_ran_is_ignored(memory):
    report_database(memory, [])
    await upgrade(memory, "w1")
    async with outage_of(memory, "w1") as outage:
        assert await outage.node.find_workload_problem([Check("cloudnative-pg")]) is None


@both_systems
@pytest.mark.parametrize(("good", "failed"), [(["w2"], ["w3"]), ([], ["w1"]), ([], ["w2"])])
async def test_old_damage_does_not_hold_up_a_node_without_a_good_copy(memory, report, good, failed):
    report(memory, good, failed)
    await upgrade(memory, "w1")


@both_systems
async def test_copy_that_was_already_missing_is_not_awaited(memory, report):
    report(memory, ["w1", "w2"], ["w3"])
    memory.after("uncordon w1", partial(report, memory, ["w1", "w2"], ["w3"]))
    await upgrade(memory, "w1")


@both_systems
async def test_single_good_copy_stops_the_drain_of_its_node(memory, report):
    report(memory, ["w1"], ["w2", "w3"])
    assert "add shop to rollout.workloadCheck.excludeNamespaces" in await refusal_before_drain(memory, "w1")


@pytest.mark.parametrize(
    "report",
    [
        partial(report_volume, good=["w1", "w2"], failed=["w3"], has_room=True),
        partial(report_database, ready=WORKERS, phase="Switchover in progress"),
    ],
)
async def test_repair_that_is_under_way_is_awaited(memory, report):
    report(memory)
    assert "waited 1" in await refusal_before_drain(memory, "w1")


@both_systems
async def test_damage_of_an_earlier_run_holds_up_every_node_but_the_one_to_repair(memory, report):
    report(memory, WORKERS)
    memory.after("Reboot w1", partial(report, memory, ["w2", "w3"], ["w1"]))
    assert "to be healthy" in await refusal(memory, "upgrade", "w1", health_checks=BRIEF)
    for name in ("w2", "w4"):
        assert "to be healthy" in await refusal_before_drain(memory, name)

    await run(memory, "reboot", "w1", health_checks=BRIEF)  # It does not repair the copy.
    memory.kubernetes.uncordon("w1")
    assert "to be healthy" in await refusal_before_drain(memory, "w4")

    report(memory, WORKERS)
    await upgrade(memory, "w4")
    assert entries(memory) == {}


async def test_entry_of_a_node_that_is_still_drained_outlasts_the_checks_of_another(memory):
    report_volume(memory, WORKERS)
    async with outage_of(memory, "w1") as outage:
        await outage.node.wait_for_workload(before_drain=True)
        await outage.node.drain()
    report_volume(memory, WORKERS)
    await upgrade(memory, "w4")
    assert list(entries(memory)) == ["w1"]


async def test_replica_that_finds_no_room_after_a_drain_fails_early_with_its_remedy(memory):
    report_volume(memory, WORKERS)
    memory.after("Reboot w1", partial(report_volume, memory, ["w2", "w3"]))
    start = memory.clock.now
    assert "give Longhorn another node" in await refusal(memory, "upgrade", "w1", health_checks=PATIENT)
    assert REPAIR_SECONDS <= memory.clock.now - start < 2 * REPAIR_SECONDS


@both_systems
@pytest.mark.parametrize("call", ["get configmaps/*", "create configmaps/*"])
async def test_no_pod_is_evicted_unless_the_copies_are_recorded(memory, report, call):
    report(memory, WORKERS)
    memory.fail(call.replace("*", CONFIG_MAP), HttpError(403))
    await refusal(memory, "upgrade", "w1", health_checks=BRIEF)
    assert not memory.requests("evict") and memory.kubernetes.cordoned == []


@both_systems
async def test_excluded_namespace_excuses_only_the_data_of_its_application(memory, report):
    def excluding(*namespaces):
        return HealthChecks(timeout=20, workloads=WorkloadCheck(excluded_namespaces=namespaces))

    report(memory, ["w1"], ["w2"])
    assert "to be healthy" in await refusal_before_drain(memory, "w1", excluding("longhorn-system"))
    await upgrade(memory, "w1", excluding("shop"))
    report_ceph(memory, {"OSD_DOWN": ""})
    assert "OSD_DOWN" in await refusal_before_drain(memory, "w2", excluding("shop", "rook-ceph"))
