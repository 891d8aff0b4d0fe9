"""Draining a Node within disruption budgets and a timeout."""

import asyncio

import pytest

from talos_stacks.clients.kubernetes import DrainError, drain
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
