"""One cluster on its way to another Kubernetes: in which order, and with what it says, whatever cuts the way short."""

import itertools
from collections import Counter
from collections.abc import Callable
from functools import partial
from typing import Any
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients import kubernetes as kubeapi
from talos_stacks.clients import talos as talosapi
from talos_stacks.clients.talos.kubernetes_images import COMPONENTS, CONTROL_PLANE, KUBELET, images
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.kubernetes_upgrade.run import bring
from talos_stacks.lifecycle.kubernetes_upgrade.spec import Kubernetes, Member, changed
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.provider import refresh as refreshing
from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi
from tests.simulator.machine.lab import Lab, until

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.usefixtures("no_violation")]

PLANES = ("cp1", "cp2", "cp3")
MACHINES = (*PLANES, "w1")
_patches = itertools.count(1)
ORDER = [
    *((component.name, plane) for component in CONTROL_PLANE for plane in PLANES),
    *(("kubelet", name) for name in MACHINES),
]
"""Control planes first, one component after the other, then kubelets."""


class Way:
    """Another version for the whole cluster, which no test before had."""

    def __init__(self, lab: Lab, version: str = "", timeout: float = 30.0) -> None:
        self.lab = lab
        self.version = version or f"v1.35.{next(_patches)}"
        self.said: list[str] = []
        self.kubernetes = Kubernetes(self.version, tuple(map(self._member, MACHINES)), timeout, living=True)
        self.moves: list[tuple[str, str]] = []

    def _member(self, name: str) -> Member:
        components = COMPONENTS if name in PLANES else (KUBELET,)
        images = {each.name: f"registry.k8s.io/{each.name}:{self.version}" for each in components}
        images["kubelet"] = f"ghcr.io/siderolabs/kubelet:{self.version}"
        return Member(Machine(name, self.lab.named(name).hardware.address), name in PLANES, images)

    async def go(self, *, adopt: bool = False) -> None:
        """Go, and note which component of which machine moves."""
        apply, names = talosapi.Client.apply, {self.lab.named(name).hardware.address: name for name in MACHINES}

        async def noted(client: talosapi.Client, configuration: str, **options: Any) -> Any:
            before, after = images(await client.machine_configuration()), images(configuration)
            self.moves += [(key, names[client.address]) for key in after if after[key] != before[key]]
            return await apply(client, configuration, **options)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(talosapi.Client, "apply", noted)
            await bring(self.kubernetes, self.lab.credentials(), self.said.append, adopt=adopt)

    def running(self) -> set[str]:
        """The versions that machines are configured with."""
        texts = [str(self.lab.named(name).session.text) for name in MACHINES]  # type: ignore[union-attr]
        return {image.rpartition(":")[2] for text in texts for image in images(text).values()}


def runs(lab: Lab, name: str) -> bool:
    session = lab.named(name).session
    return session is not None and session.kubelet.joined and (session.kubeapi is None or session.kubeapi.running)


async def api(lab: Lab) -> KubeApi:
    found = next(plane.session.kubeapi for plane in map(lab.named, PLANES) if plane.session)
    assert isinstance(found, KubeApi)
    return found


def restarts_with_vip(lab: Lab) -> list[bool]:
    """For each restart of an API server, whether its machine held the VIP."""
    kinds = ("vip-taken", "vip-released", "apiserver-restart")
    holders, restarts = set(), []
    for event in sorted((event for kind in kinds for event in lab.events(kind)), key=lambda event: event["n"]):
        if event["event"] == "vip-taken":
            holders.add(event["machine"])
        elif event["event"] == "vip-released":
            holders.discard(event["machine"])
        else:
            restarts.append(event["machine"] in holders)
    assert holders
    return restarts


async def test_each_component_of_each_machine_moves_once_control_planes_first(cluster: Lab) -> None:
    """A Node that somebody has cordoned is no exception, and stays so."""
    way, nodes = Way(cluster), (await api(cluster)).nodes
    await nodes.patch("w1", {"spec": {"unschedulable": True}})
    await way.go()
    assert (await (await api(cluster)).nodes.one("w1") or {})["spec"]["unschedulable"]
    assert way.moves == ORDER
    # Each API server restarts for its own image and for the scheduler's.
    assert restarts_with_vip(cluster) == [False] * 2 * len(PLANES)
    assert way.running() == {way.version}
    assert {node["status"]["nodeInfo"]["kubeletVersion"] for node in await (await api(cluster)).nodes.all()} == {
        way.version
    }


async def test_a_cluster_that_has_what_is_wanted_is_left_alone(cluster: Lab) -> None:
    (version,) = Way(cluster).running()
    again = Way(cluster, version)
    await again.go()
    await again.go(adopt=True)
    assert again.moves == []


class Killed(BaseException):
    """Nothing in a program catches this, as nothing catches a kill."""


async def killed(way: Way, after: int) -> bool:
    """Whether the way was killed right after its changes of that number, or ended before that."""
    left = after

    def counted(call: Callable[..., Any]) -> Callable[..., Any]:
        async def counting(*arguments: Any, **options: Any) -> Any:
            nonlocal left
            answer = await call(*arguments, **options)
            left -= 1
            if not left:
                raise Killed
            return answer

        return counting

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(talosapi.Client, "apply", counted(talosapi.Client.apply))
        try:
            await way.go()
        except Killed:
            return True
    return False


@pytest.mark.parametrize(
    "after",
    [
        pytest.param(after, marks=() if after in {1, 9, 14} else pytest.mark.exhaustive)
        for after in range(1, len(ORDER) + 1)
    ],
)
async def test_a_run_that_was_killed_goes_on_where_the_machines_are(cluster: Lab, after: int) -> None:
    way = Way(cluster)
    assert await killed(way, after)
    done = list(way.moves)
    await way.go()
    assert Counter(way.moves) == Counter(ORDER) and len(way.moves) == len(ORDER), done
    assert way.running() == {way.version}


async def test_a_new_minor_version_is_taken_and_the_next_but_one_is_refused(cluster: Lab) -> None:
    with pytest.raises(Refused, match=r"cp1 \(.*\): kube-apiserver cannot be given v1\.37\.0: it runs v1\.35\.\d+"):
        await Way(cluster, "v1.37.0").go()
    assert "v1.37.0" not in Way(cluster).running()


async def test_an_image_that_is_not_there_is_named_and_nothing_is_changed(cluster: Lab) -> None:
    way = Way(cluster)
    cluster.faults.set("w1", "image-missing")
    with pytest.raises(Refused, match=rf"w1 \(.*\): cannot pull ghcr.io/siderolabs/kubelet:{way.version}: "):
        await way.go()
    cluster.faults.clear("w1")
    assert way.moves == []


async def test_apis_that_go_and_are_in_use_stop_it_before_anything_is_changed(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    metric = 'apiserver_requested_deprecated_apis{{group="a.k8s.io",removed_release="{}",resource="{}",version="v1"}} 1'
    metrics, text = f"{metric.format('1.36', 'going')}\n{metric.format('1.38', 'staying')}\n", kubeapi.Client.text

    async def with_metrics(client: kubeapi.Client, path: str) -> str:
        return metrics if path == "/metrics" else await text(client, path)

    monkeypatch.setattr(kubeapi.Client, "text", with_metrics)
    monkeypatch.setattr(
        "talos_stacks.lifecycle.kubernetes_upgrade.preflight.still_stored",
        AsyncMock(return_value=["kept of b.k8s.io/v1"]),
    )
    way = Way(cluster, "v1.36.2")
    with pytest.raises(Refused) as refused:
        await way.go()
    assert [line.partition("; ")[0] for line in str(refused.value).splitlines()] == [
        "going of a.k8s.io/v1: is asked for, and Kubernetes 1.36 has it no more",
        "kept of b.k8s.io/v1: there are some, and Kubernetes v1.36.2 cannot read them",
        "nothing was changed",
    ]
    assert way.moves == []


async def test_a_sick_machine_stops_it_before_anything_is_changed_and_all_of_them_are_named(cluster: Lab) -> None:
    way = Way(cluster, timeout=6.0)
    for name in ("cp3", "w1"):
        await cluster.named(name).power_off()
    with pytest.raises(Refused) as refused:
        await way.go()
    assert way.moves == [] and all(f"{name} (" in str(refused.value) for name in ("cp3", "w1"))
    for name in ("cp3", "w1"):
        await cluster.named(name).power_on()
    for name in ("cp3", "w1"):
        await until(partial(runs, cluster, name), f"{name} is back")


async def test_a_configuration_that_waits_for_a_reboot_is_not_overwritten(cluster: Lab) -> None:
    staged = cluster.configuration("w1", "worker", "machine: {sysctls: {vm.swappiness: '1'}}\n", vip=True)
    before = str(cluster.named("w1").session.text)  # type: ignore[union-attr]
    await cluster.apply(cluster.named("w1"), staged, talosapi.ApplyMode.STAGED.value)
    with pytest.raises(Refused, match=r"w1 \(.*\): has a configuration that waits for its next reboot: reboot it"):
        await Way(cluster).go()
    await cluster.apply(cluster.named("w1"), before)


async def test_what_the_version_has_no_more_is_named_with_its_place(cluster: Lab) -> None:
    before = str(cluster.named("w1").session.text)  # type: ignore[union-attr]
    gate = "machine: {kubelet: {extraArgs: {feature-gates: SizeMemoryBackedVolumes=true}}}\n"
    await cluster.apply(cluster.named("w1"), cluster.configuration("w1", "worker", gate, vip=True))
    with pytest.raises(
        Refused,
        match=r"w1 \(.*\): machine.kubelet.extraArgs.feature-gates: kubelet does not start with the feature gate"
        r" SizeMemoryBackedVolumes, which Kubernetes v1.35 has no more",
    ):
        await Way(cluster).go()
    await cluster.apply(cluster.named("w1"), before)


async def test_what_somebody_made_a_machine_run_is_seen_and_silence_is_not(cluster: Lab) -> None:
    (version,) = Way(cluster).running()
    way = Way(cluster, version)
    nodes = [
        {"node": each.machine.name, "address": each.machine.address, "images": dict(each.images)}
        for each in way.kubernetes.members
    ]
    inputs = {"version": way.version, "nodes": nodes}
    found = await refreshing.kubernetes(nodes, way.kubernetes, way.lab.credentials())
    assert changed({**inputs, "nodes": found}, inputs) == []
    other = Way(cluster)
    wanted = {
        "version": way.version,
        "nodes": [{**each, "images": dict(other.kubernetes.members[0].images)} for each in nodes[:1]],
    }
    assert changed({**inputs, "nodes": found}, wanted) == ["nodes"]
    gone = Kubernetes(
        way.version, (Member(Machine("gone", f"{cluster.network}.99"), False, {"kubelet": "k:v1"}),), 3, True
    )
    assert await refreshing.kubernetes(
        [{"node": "gone", "images": {"kubelet": "k:v1"}}], gone, way.lab.credentials()
    ) == [{"node": "gone", "images": {"kubelet": "k:v1"}}]
    seen = [{"node": "gone", "images": {"kubelet": "k:by-hand"}}]
    assert await refreshing.kubernetes([{"node": "gone"}], gone, way.lab.credentials(), seen) == seen
