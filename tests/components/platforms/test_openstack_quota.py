"""An OpenStack server is deleted or resized only if the quota allows the result. The API's answers are recorded."""

from pathlib import Path
from typing import Any

import httpx
import pulumi
import pytest

from talos_stacks.clients.openstack import Session
from tests.advice.reading import replaced_urns
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.sites import Site
from tests.contract.openstack.recordings import load
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

WORKER = "small-worker"
REPLACE = Step("replace", "Instance", WORKER)


class Api:
    """A project with the default quota: 10 servers, 20 cores, 51200 MiB of memory, and 10 volumes with 1000 GiB."""

    def __init__(self) -> None:
        recorded = {call["url"].partition("127.0.0.1:")[2]: call["answer"] for call in load("doctor")}
        self.answers = {
            ("compute", "/flavors/detail"): recorded["8774/v2.1/flavors/detail"],
            ("compute", "/limits"): recorded["8774/v2.1/limits"],
            ("block-storage", "/limits"): recorded["8776/v3/limits"],
        }
        self.missing_status = 403
        self.server = load("stop-locked")["calls"][0]["answer"]["server"] | {"flavor": {"id": "3"}, "image": ""}

    def set(self, **values: int) -> None:
        for service in ("compute", "block-storage"):
            limits = self.answers[service, "/limits"]["limits"]["absolute"]
            limits |= {key: value for key, value in values.items() if key in limits}

    async def call(self, service: str, method: str, path: str, headers: Any = None) -> httpx.Response:
        if path.startswith("/servers/"):
            assert headers == {"X-OpenStack-Nova-API-Version": "2.9"}
            return httpx.Response(200, json={"server": self.server | {"locked": False}})
        answer = self.answers.get((service, path))
        return httpx.Response(200, json=answer) if answer else httpx.Response(self.missing_status)


def cluster(**worker: Any) -> Any:
    """Return the small cluster. The flavors small, medium and large have 1, 2 and 4 cores, with 2048 MiB each."""
    raw = small_cluster("openstack")
    raw["nodes"][0] |= {"flavor": "m1.medium"}
    raw["nodes"][1] |= {"flavor": "m1.medium", "bootVolume": {"size": 40}, **worker}
    return raw


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> Deployment:
    stack = Deployment(Site("openstack", tmp_path_factory.mktemp("openstack"), cluster()))
    stack.up(cluster())
    return stack


@pytest.fixture
def stack(deployed: Deployment, tmp_path: Path) -> Deployment:
    return deployed.copy(tmp_path)


@pytest.fixture
def api(monkeypatch: pytest.MonkeyPatch) -> Api:
    api = Api()
    monkeypatch.setattr(Session, "call", api.call)
    return api


LARGER = {"flavor": "m1.large", "bootVolume": {"size": 50, "type": "ssd"}}
JUST_ENOUGH = {"totalInstancesUsed": 10, "totalCoresUsed": 18, "totalRAMUsed": 47104, "totalGigabytesUsed": 990}


def test_successor_may_use_what_the_deletion_frees(stack: Deployment, api: Api) -> None:
    api.set(**JUST_ENOUGH, totalVolumesUsed=99, maxTotalVolumes=-1)
    assert REPLACE in stack.preview(cluster(**LARGER))


def test_successor_over_quota_deletes_nothing(stack: Deployment, api: Api) -> None:
    api.set(**{key: used + 1 for key, used in JUST_ENOUGH.items()})
    before = stack.site.path.read_text()
    with pytest.raises(pulumi.RunError, match="4 errors; no server was changed") as caught:
        stack.up(cluster(**LARGER))
    assert "quota of cores: it needs 4 and frees 2, but 19 of 20 are in use; free some" in str(caught.value)
    assert "quota of GiB of volumes: it needs 50 and frees 40, but 991 of 1000" in str(caught.value)
    assert stack.site.path.read_text() == before


def test_other_changes_take_their_quota_first(stack: Deployment, api: Api) -> None:
    api.set(**JUST_ENOUGH)
    changed = cluster(**LARGER, volumes={"data": {"size": 5}})
    changed["nodes"][0]["flavor"] = "m1.large"
    with pytest.raises(pulumi.RunError, match=r"(?s)3 errors.*20 are in use, and other changes add 2;.*changes add 5;"):
        stack.preview(changed)


def test_requested_replacement_fails_after_the_quota_was_lowered(stack: Deployment, api: Api) -> None:
    api.set(totalCoresUsed=4, maxTotalCores=3)
    assert stack.preview(cluster(flavor="m1.small")) == [Step("update", "Instance", WORKER)]
    with pytest.raises(pulumi.RunError, match="it needs 2 and frees 2, but 4 of 3 are in use"):
        stack.preview(cluster(), replace=[stack.resource("Instance", WORKER)["urn"]])


def test_resize_over_quota_is_rejected_before_the_drain(stack: Deployment, api: Api) -> None:
    api.set(**JUST_ENOUGH)
    assert stack.preview(cluster(flavor="m1.large")) == [Step("update", "Instance", WORKER)]
    api.set(totalCoresUsed=19)
    with pytest.raises(pulumi.RunError, match=r"small-worker needs 2 more cores as m1\.large, but 19 of 20 are in use"):
        stack.up(cluster(flavor="m1.large"))


def test_disk_of_a_flavor_cannot_shrink(stack: Deployment, api: Api) -> None:
    api.server["image"] = {"id": "an image"}
    smaller = cluster()
    smaller["nodes"][0]["flavor"] = "m1.small"
    with pytest.raises(
        pulumi.RunError, match="has a disk of 40 GiB, which Nova cannot shrink to the 20 GiB of m1"
    ) as error:
        stack.up(smaller)
    assert "which erases that disk; before small-controlplane can leave, give the cluster an" in str(error.value)
    assert "and add a second control plane" in str(error.value)
    steps = stack.up(smaller, replace=replaced_urns(str(error.value), stack.state.values()))
    assert steps == [Step("replace", "Instance", "small-controlplane")]
    assert stack.resource("Instance", "small-controlplane")["outputs"]["flavorName"] == "m1.small"


@pytest.mark.parametrize("change", [LARGER, {"flavor": "m1.large"}])
def test_quota_that_does_not_answer_stops_a_change(stack: Deployment, api: Api, change: Any) -> None:
    del api.answers["compute", "/limits"]
    api.missing_status = 503
    with pytest.raises(pulumi.RunError, match="run the same command again"):
        stack.preview(cluster(**change))


def test_forbidden_quota_does_not_block_a_change(stack: Deployment, api: Api) -> None:
    del api.answers["compute", "/limits"]
    assert stack.preview(cluster(flavor="m1.large")) == [Step("update", "Instance", WORKER)]
    assert REPLACE in stack.up(cluster(**LARGER))


def test_quota_is_checked_in_a_lab_too(stack: Deployment, api: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LAB_STACK", "small")
    api.set(totalCoresUsed=19)
    with pytest.raises(pulumi.RunError, match="cannot be created again within the quota of cores"):
        stack.preview(cluster(**LARGER))
