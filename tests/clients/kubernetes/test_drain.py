"""Draining a Node within disruption budgets and a timeout."""

import asyncio
from contextlib import nullcontext

import pytest

from talos_stacks.clients.kubernetes import DrainError, drain
from talos_stacks.core.progress import EventKind, ProgressEvent
from talos_stacks.lifecycle.node.kubernetes_node import any_api
from tests.clients.kubernetes.server import Api, Json, node, pod


async def test_drain_skips_daemonset_static_and_finished_pods() -> None:
    staying = [
        pod("daemon", "a", owner="DaemonSet"),
        pod("static", "a", owner="Node"),
        pod("mirror", "a", annotations={"kubernetes.io/config.mirror": "hash"}),
        {**pod("done", "a"), "status": {"phase": "Succeeded"}},
        pod("elsewhere", "b"),
    ]
    api = Api(pods=[*staying, pod("web", "a"), pod("alone", "a", owner="")])
    async with api.client() as client:
        await drain(client, "a", timeout=5, pause=0)
    assert sorted(api.evicted) == ["alone", "web"]
    assert api.pods == staying


async def test_drain_waits_for_disruption_budget() -> None:
    api = Api(pods=[pod("one", "a"), pod("two", "a")], budget=1)
    lines: list[str] = []

    def report(line: str) -> None:
        lines.append(line)
        api.budget = 1

    async with api.client() as client:
        await drain(client, "a", timeout=5, report=report, pause=0)
    assert sorted(api.evicted) == ["one", "two"]
    assert lines[0] == (
        "a: waiting for 2 pods to be evicted: default/one and default/two;"
        " last seen: Cannot evict pod as it would violate the pod's disruption budget."
    )


async def test_timeout_names_blocked_pods_and_the_reason() -> None:
    api = Api(pods=[pod("one", "a")], budget=0)
    async with api.client() as client:
        with pytest.raises(DrainError, match="a: drain timed out after 0 s: default/one: Cannot evict pod as it"):
            await drain(client, "a", timeout=0)
    assert api.evicted == []


@pytest.mark.parametrize(
    ("labels", "setting"),
    [
        ({"longhorn.io/component": "instance-manager"}, "node-drain-policy"),
        ({"cnpg.io/podRole": "instance"}, "enablePDB"),
        ({"app": "rook-ceph-osd"}, "failureDomain"),
    ],
)
@pytest.mark.parametrize("names", ["a", "ab"])
async def test_timeout_names_the_setting_of_the_budgets_operator(labels, setting, names) -> None:
    api = Api(nodes={name: node(name, "") for name in names}, pods=[pod("one", "a", labels=labels)], budget=0)
    async with api.client() as client:
        with pytest.raises(DrainError, match=setting) as raised:
            await drain(client, "a", timeout=0)
    assert "relax" not in str(raised.value)
    assert ("rollout.drain.timeout: 0" in str(raised.value)) is (names == "a")


async def test_drain_retries_while_api_server_is_unreachable() -> None:
    api = Api(pods=[pod("one", "a")], fails=2)
    async with api.client() as client, asyncio.timeout(5):
        await drain(client, "a", timeout=5, pause=0)
    assert api.evicted == ["one"]


async def test_any_rejected_eviction_is_retried() -> None:
    api = Api(pods=[pod("one", "a")], refusals=[403, 400, 503, 504])
    async with api.client() as client:
        with pytest.raises(DrainError, match="default/one: a webhook denied the request"):
            await drain(client, "a", timeout=0)
        await drain(client, "a", timeout=60, pause=0)
    assert api.evicted == ["one"]


def tolerating(name: str, toleration: dict[str, str], owner: str = "ReplicaSet") -> Json:
    return {**pod(name, "a", owner), "spec": {"nodeName": "a", "tolerations": [toleration]}}


@pytest.mark.parametrize(
    ("toleration", "stays"),
    [
        ({"operator": "Exists"}, True),
        ({"operator": "Exists", "effect": "NoSchedule"}, True),
        ({"key": "node.kubernetes.io/unschedulable", "operator": "Exists"}, True),
        ({"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}, True),
        ({"key": "node.kubernetes.io/unschedulable", "value": "true"}, False),
        ({"operator": "Exists", "effect": "NoExecute"}, False),
        ({"key": "dedicated", "operator": "Exists"}, False),
    ],
)
async def test_late_pod_stays_only_if_it_tolerates_the_cordon(toleration: dict[str, str], stays: bool) -> None:
    late = tolerating("late", toleration, owner="Job")
    api = Api(pods=[tolerating("first", toleration)], arrivals={"first": late})
    async with api.client() as client:
        await drain(client, "a", timeout=60, pause=0)
    assert api.evicted == (["first"] if stays else ["first", "late"])


@pytest.mark.parametrize(("owner", "name"), [("ReplicaSet", "second"), ("StatefulSet", "first"), ("", "first")])
async def test_replacement_that_is_pinned_to_the_node_is_not_evicted_again(owner: str, name: str) -> None:
    replacement = pod(name, "a", owner, uid="another")
    api = Api(pods=[pod("first", "a", owner)], arrivals={"first": replacement})
    async with api.client() as client:
        await drain(client, "a", timeout=60, pause=0)
    assert (api.evicted, api.pods) == (["first"], [replacement])


async def test_existing_pod_is_evicted_despite_tolerating_the_cordon() -> None:
    api = Api(pods=[tolerating("operator", {"operator": "Exists"})], refusals=[429, 429])
    async with api.client() as client:
        await drain(client, "a", timeout=60, pause=0)
    assert api.evicted == ["operator"]


async def test_late_pod_of_another_controller_is_evicted_despite_a_common_owner() -> None:
    first, late = pod("first", "a"), pod("late", "a", "Job")
    for item in (first, late):
        item["metadata"]["ownerReferences"].insert(0, {"kind": "DaemonSet", "name": "no controller"})
    api = Api(pods=[first], arrivals={"first": late})
    async with api.client() as client:
        await drain(client, "a", timeout=60, pause=0)
    assert api.evicted == ["first", "late"]


async def test_pod_that_replaces_a_listed_one_under_its_name_is_not_evicted(memory) -> None:
    memory.after("list pods", lambda: memory.kubernetes.add_pod("app-w1", "w2", uid="another"))
    async with any_api(memory.control_planes, memory.credentials) as client:
        await drain(client, "w1", timeout=5)
    assert memory.changes == []


async def test_pod_that_is_gone_before_its_eviction_ends_the_drain_at_once() -> None:
    api = Api(pods=[pod("one", "a")], refusals=[404])
    async with api.client() as client:
        await drain(client, "a", timeout=0)
    assert api.refusals == []


async def test_pod_without_uid_and_status_is_evicted_without_a_precondition(memory) -> None:
    bare = memory.kubernetes.pods["app-w1"]
    del bare["status"], bare["metadata"]["uid"], bare["metadata"]["ownerReferences"]
    async with any_api(memory.control_planes, memory.credentials) as client:
        await drain(client, "w1", timeout=5)
    assert memory.changes == ["evict app-w1"]


async def test_pod_of_another_node_stays_even_if_the_server_lists_it(memory) -> None:
    memory.handlers["GET /api/v1/pods"] = lambda *_: {"items": list(memory.kubernetes.pods.values())}
    async with any_api(memory.control_planes, memory.credentials) as client:
        await drain(client, "w1", timeout=5)
    assert memory.changes == ["evict app-w1"]


async def test_blocked_drain_uses_its_whole_timeout_and_reports_every_half_minute(virtual_clock) -> None:
    events = []

    def report(line: str) -> None:
        events.append((virtual_clock.now, ProgressEvent.parse(line).kind))

    async with Api(pods=[pod("one", "a")], budget=0).client() as client:
        with pytest.raises(DrainError):
            await drain(client, "a", timeout=60, report=report, pause=15)
    assert events == [(0, EventKind.WAIT), (30, EventKind.HEARTBEAT), (60, EventKind.HEARTBEAT)]


async def test_timeout_has_no_hint_for_a_pod_that_has_left(virtual_clock) -> None:
    api = Api(
        pods=[pod("database", "a", labels={"cnpg.io/podRole": "instance"}), pod("web", "a", labels={"app": "web"})],
        budget=1,
    )
    async with api.client() as client:
        with pytest.raises(DrainError, match="kubectl get pdb") as raised:
            await drain(client, "a", timeout=2)
    assert "enablePDB" not in str(raised.value)


async def test_drain_that_cannot_list_the_pods_fails() -> None:
    async with Api(fails=2).client() as client:
        with pytest.raises(DrainError, match="connection refused"):
            await drain(client, "a", timeout=0)


@pytest.mark.parametrize(
    ("is_ready_at_first", "is_ready_later", "crashes", "is_awaited"),
    [(False, False, False, False), (True, False, True, False), (True, False, False, True), (True, True, True, True)],
)
async def test_protected_pod_is_left_behind_only_if_no_wait_can_help_it(
    virtual_clock, is_ready_at_first, is_ready_later, crashes, is_awaited
) -> None:
    def set_status(is_ready: bool, crashes: bool) -> None:
        state = {"waiting": {"reason": "CrashLoopBackOff"}} if crashes else {"running": {}}
        api.pods[0]["status"] |= {
            "conditions": [{"type": "Ready", "status": str(is_ready)}],
            "containerStatuses": [{"name": "app", "restartCount": 0, "state": state}],
        }

    api = Api(pods=[pod("one", "a", owner="")], budget=0)
    set_status(is_ready_at_first, crashes=False)
    async with api.client() as client:
        with pytest.raises(DrainError) if is_awaited else nullcontext():
            await drain(client, "a", timeout=3, report=lambda _: set_status(is_ready_later, crashes))
    assert api.evicted == []


async def test_progress_names_only_two_of_many_pods_and_the_timeout_counts_from_the_start_of_the_drain(
    virtual_clock,
) -> None:
    lines: list[str] = []
    await asyncio.sleep(100)
    async with Api(pods=[pod(f"pod-{index}", "a") for index in range(9)], budget=0).client() as client:
        with pytest.raises(DrainError, match="after 5 s"):
            await drain(client, "a", timeout=5, report=lines.append)
    assert [line.count("default/pod-") for line in lines] == [2]
