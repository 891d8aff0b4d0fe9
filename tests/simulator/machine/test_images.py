"""Image pulls that fail, and the garbage collection of pulled images."""

import asyncio

import pytest
from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen.common_pb2 import NS_CRI, NS_SYSTEM
from talos_stacks.clients.talos.gen.machine_pb2 import ImagePullRequest
from talos_stacks.simulator.machine import boot, pulls
from talos_stacks.simulator.machine.boot import GRACE_SWEEPS, ImageCollector
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.support import NEXT, pull, request_of, start_machine_with_version
from tests.versions import TALOS

pytestmark = pytest.mark.slow


async def test_missing_kubernetes_image_is_not_found(lab: Lab) -> None:
    machine = await start_machine_with_version(lab, TALOS)
    request = ImagePullRequest(namespace=NS_CRI, reference="registry.k8s.io/kube-apiserver:v1.34.99")
    with pytest.raises(GRPCError, match=r"error pulling image: .*v1\.34\.99: not found") as error:
        await lab.call(machine, "ImagePull", request)
    assert error.value.status is Status.NOT_FOUND


async def test_pull_is_retried_silently_until_registry_responds(lab: Lab) -> None:
    machine = await start_machine_with_version(lab, "v1.13.9")
    lab.faults.set(machine.name, "registry-unreachable")
    pulling = asyncio.create_task(pull(lab, machine, NEXT))
    await until(lambda: lab.events("pull-failed"), "a failed attempt")
    assert not pulling.done()
    lab.faults.clear(machine.name)
    assert "@sha256:" in await pulling


@pytest.mark.parametrize(("version", "retried"), [("v1.13.9", True), ("v1.14.1", False)])
async def test_unreachable_registry_is_retried_only_before_1_14(
    lab: Lab, monkeypatch: pytest.MonkeyPatch, version: str, retried: bool
) -> None:
    monkeypatch.setattr(pulls, "_PAUSES", (0, 5))
    machine = await start_machine_with_version(lab, version)
    lab.faults.set(machine.name, "registry-unreachable")
    with pytest.raises(GRPCError, match=r"occurred:\\n\\ttimeout" if retried else "i/o timeout") as error:
        await pull(lab, machine, NEXT)
    assert error.value.status is Status.UNKNOWN
    assert (len(lab.events("pull-failed")) > 1) is retried


async def test_pulling_again_does_not_extend_gc_grace_period(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(boot, "INTERVAL", 1e9)  # only this test sweeps
    machine = await start_machine_with_version(lab, TALOS)
    assert machine.session
    kubelet, pod_image = machine.session.settings.machine["kubelet"]["image"], "registry.k8s.io/pause:3.10"
    await pull(lab, machine, kubelet)
    await pull(lab, machine, pod_image, NS_CRI)
    collector = ImageCollector(machine.session)
    for _ in range(GRACE_SWEEPS):
        await pull(lab, machine, NEXT)
        collector.sweep()
    assert not lab.events("image-deleted")
    collector.sweep()
    with pytest.raises(GRPCError, match="not found in containerd store"):
        await lab.stream(machine, "LifecycleService/Upgrade", request_of(NEXT))
    assert {(NS_SYSTEM, kubelet), (NS_CRI, pod_image)} <= machine.images


async def test_running_machine_deletes_unused_images(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(boot, "INTERVAL", 1.0)
    machine = await start_machine_with_version(lab, TALOS)
    await pull(lab, machine, NEXT)
    await until(lambda: lab.events("image-deleted"), "the deletion")
    assert (NS_SYSTEM, NEXT) not in machine.images
