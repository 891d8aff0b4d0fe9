"""When a lease is taken, renewed and removed, in virtual time."""

from unittest.mock import AsyncMock

import pytest

from talos_stacks.core.ports import PortForward
from talos_stacks.engine.ports.port_leases import LeaseKind, Leases
from tests.engine.ports.gateways import CONTROL_PLANE, WORKER
from tests.engine.ports.memory_gateway import MemoryCloud


@pytest.fixture
def cloud(virtual_clock, monkeypatch):
    monkeypatch.setattr("talos_stacks.engine.ports.port_leases.secrets.choice", lambda unused: unused[0])
    return MemoryCloud(monkeypatch)


def holder(cloud, addresses=(CONTROL_PLANE, WORKER)):
    return Leases(cloud.user().gateway, addresses)


async def holding(cloud, kind=LeaseKind.UPDATE):
    await (leases := holder(cloud)).hold(kind)
    return leases


@pytest.mark.parametrize(("seconds", "is_renewed"), [(110, False), (120, True), (-590, False), (-600, True)])
async def test_lease_is_replaced_after_two_minutes_or_when_it_is_about_to_look_expired(
    cloud, virtual_clock, seconds, is_renewed
):
    leases = await holding(cloud)
    (before,) = cloud.leases
    virtual_clock.now += seconds
    await leases.hold(LeaseKind.UPDATE)
    (after,) = cloud.leases
    assert (after != before) is is_renewed


@pytest.mark.parametrize(("seconds", "is_held"), [(600, True), (610, False), (-600, True), (-610, False)])
async def test_lease_lasts_ten_minutes_on_any_clock(cloud, virtual_clock, seconds, is_held):
    leases = await holding(cloud)
    virtual_clock.now += seconds
    assert leases.is_held is is_held


async def test_lease_of_another_kind_takes_the_place_of_the_earlier_one(cloud):
    leases = await holding(cloud)
    await leases.hold(LeaseKind.CLOSING)
    assert [lease.kind for lease in cloud.leases] == [LeaseKind.CLOSING]
    await leases.release()
    assert cloud.rules == set() and not leases.is_held


async def test_lease_leads_to_the_next_node_if_the_first_has_no_free_port(cloud):
    cloud.rules = {PortForward(1000 + slot, CONTROL_PLANE, LeaseKind.UPDATE + slot) for slot in range(20)}
    cloud.rules.add(PortForward(50121, WORKER, 50000))
    await holding(cloud)
    assert [lease.address for lease in cloud.leases] == [WORKER]


async def test_lease_avoids_the_public_port_of_another_stacks_lease_and_ignores_that_lease(cloud):
    await holder(cloud, ["10.30.0.200"]).hold(LeaseKind.UPDATE)
    leases = await holding(cloud)
    assert leases.is_held and await leases.others() == []


async def test_gateway_that_accepts_no_lease_is_asked_four_times(cloud):
    gateway = cloud.user().gateway
    gateway.add = AsyncMock(return_value=False)
    await Leases(gateway, [CONTROL_PLANE, WORKER]).hold(LeaseKind.UPDATE)
    assert [call.args[0].address for call in gateway.add.await_args_list] == [CONTROL_PLANE, WORKER] * 2


async def test_only_an_expired_lease_is_removed_and_its_holder_has_four_polls_to_answer(cloud, virtual_clock):
    await holding(cloud, LeaseKind.PERMANENT)
    virtual_clock.advance(700)
    await holding(cloud, LeaseKind.COMMAND)
    leases = holder(cloud)
    assert [lease.kind for lease in await leases.running_holders()] == [LeaseKind.COMMAND]
    assert (leases.seen, virtual_clock.now) == ({LeaseKind.COMMAND}, pytest.approx(712))
    assert await leases.running_holders() == cloud.leases and virtual_clock.now == pytest.approx(712)


async def test_holder_that_answers_counts_as_seen_although_its_clock_is_wrong(cloud, virtual_clock):
    await holding(cloud, LeaseKind.PERMANENT)
    virtual_clock.advance(700)
    virtual_clock.later(3, lambda rules=frozenset(cloud.rules): cloud.rules.update(rules))
    leases = holder(cloud)
    assert len(await leases.running_holders()) == 1 and leases.seen == {LeaseKind.PERMANENT}


async def test_recovery_does_not_wait_without_another_lease(cloud, virtual_clock):
    await (await holding(cloud)).remove_abandoned()
    assert (len(cloud.leases), virtual_clock.now) == (1, 0)


@pytest.mark.parametrize(
    ("kind", "age", "waited"), [(LeaseKind.CLOSING, 0, 6), (LeaseKind.CLOSING, 700, 0), (LeaseKind.UPDATE, 0, 0)]
)
async def test_opening_waits_only_for_a_process_that_is_closing(cloud, virtual_clock, kind, age, waited):
    await holding(cloud, kind)
    virtual_clock.advance(age)
    virtual_clock.later(5, cloud.drop_leases)
    assert await holder(cloud).wait_for_closing() and virtual_clock.now == pytest.approx(age + waited)
