"""The address of the API goes from keepalived to Talos, and never belongs to both."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any

import pytest

from components.rollout import migration_gates as before_taking_over
from components.rollout import migration_preflight as preflight
from components.rollout.migration_gates import BeforeTakingOver
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.topology import KubeadmNode, Node, Topology, load
from tests.topology.stacks import valid

VIP = "192.168.1.120"


def keepalived(raw: Any) -> None:
    del raw["endpoint"]
    raw["network"]["vip"] = VIP


async def taking(monkeypatch: pytest.MonkeyPatch, shown: dict[str, bytes]) -> None:
    """Take the address while these certificates are shown."""

    async def certificate(address: str, port: int) -> bytes | None:
        assert port == 6443
        return shown.get(address)

    async def credentials() -> Credentials:
        raise AssertionError("nobody needs any")

    monkeypatch.setattr(before_taking_over.https, "certificate", certificate)
    topology = load(valid("kubeadm", keepalived))
    assert topology.move
    planes: list[Node | KubeadmNode] = [*topology.controlplanes, *topology.move.control_planes]
    gate = BeforeTakingOver(topology, planes, credentials, Patience(timeout=0.1))
    await gate.taking_the_vip(topology.controlplanes[0])


async def test_an_address_that_an_old_control_plane_holds_is_not_taken(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(NotReady, match=rf"192\.168\.1\.13 holds {VIP}.*systemctl stop keepalived"):
        await taking(monkeypatch, {VIP: b"third", "192.168.1.12": b"second", "192.168.1.13": b"third"})


@pytest.mark.parametrize("shown", [{}, {VIP: b"cp-1's"}, {"192.168.1.13": b"third"}])
async def test_an_address_that_nobody_or_a_node_has_is_taken(
    monkeypatch: pytest.MonkeyPatch, shown: dict[str, bytes]
) -> None:
    await taking(monkeypatch, shown)


async def test_a_run_begins_once_with_a_preflight_and_a_snapshot(monkeypatch: pytest.MonkeyPatch) -> None:
    done: list[str] = []

    @contextlib.asynccontextmanager
    async def passed(_: Topology, planes: list[Machine], *__: object) -> AsyncIterator[None]:
        done.append(f"a preflight, asked of {planes[0].name}")
        yield

    async def keep_snapshot(*_: object, before: str) -> None:
        done.append(f"a snapshot before the {before}")

    async def credentials() -> Credentials:
        return Credentials(b"", b"", b"")

    monkeypatch.setattr(preflight, "passed", passed)
    monkeypatch.setattr(before_taking_over, "keep_snapshot", keep_snapshot)
    topology = load(valid("kubeadm"))
    assert topology.move
    gate = BeforeTakingOver(topology, [*topology.controlplanes, *topology.move.control_planes], credentials, Patience())
    await asyncio.gather(*(gate.joining(worker) for worker in topology.workers), gate.begin())
    assert done == ["a preflight, asked of master-1", "a snapshot before the move"]
