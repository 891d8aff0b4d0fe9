"""Gateway ports that updates and commands share. tests/e2e/test_scaleway.py covers complete updates."""

import asyncio
import os
import sys
import threading
import time
from ipaddress import IPv4Address
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock, call

import pytest

from talos_stacks.core.internal_variables import MANAGED_PORT_FORWARDS, OPEN_PORTS
from talos_stacks.core.ports import PortForward
from talos_stacks.engine import recovery
from talos_stacks.engine.engine import Engine
from talos_stacks.engine.launcher import Launch
from talos_stacks.engine.lock_holders import LockHolder, require_dead_holders
from talos_stacks.engine.ports import port_forwards, port_keeper, port_leases
from talos_stacks.engine.ports.port_access import open_ports, run_with_open_ports
from talos_stacks.engine.ports.port_forwards import Purpose, open_since
from talos_stacks.engine.ports.port_keeper import PortKeeper, PortRequest
from talos_stacks.engine.ports.port_leases import LeaseKind
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.platforms.gateway import Gateway, PortForwardError
from talos_stacks.state import StateIndex
from talos_stacks.topology import load
from talos_stacks.topology.port_forwards import node_ports
from tests.engine.ports.gateways import ALL_PORTS, CONTROL_PLANE, WORKER, Cloud

pytestmark = pytest.mark.slow

USERS = [Purpose.COMMAND, Purpose.UPDATE]


@pytest.fixture(params=["scaleway", "openstack"])
def cloud(request, tmp_path, monkeypatch):
    cloud = Cloud(request.param, tmp_path, monkeypatch)
    monkeypatch.setattr(PulumiStack, "selected_by", lambda *_: cloud.stack)
    return cloud


def run(program="", folder=None):
    return run_with_open_ports(Launch([sys.executable, "-c", program], os.environ, folder))


def set_clock_ahead(monkeypatch, minutes):
    monkeypatch.setattr(port_leases, "time", SimpleNamespace(time=lambda: time.time() + 60 * minutes))


def test_ports_are_closed_however_pulumi_exits(cloud):
    cloud.errors["DELETE"] = [503, 503]  # a later attempt succeeds
    for program, code in {"": 0, "raise SystemExit(7)": 7}.items():
        assert run(program) == code
        assert asyncio.run(cloud.rules()) == set()
    with pytest.raises(KeyboardInterrupt):
        run("import os, signal; os.kill(os.getppid(), signal.SIGTERM); signal.pause()")
    assert asyncio.run(cloud.rules()) == set()


def test_pulumi_is_told_that_the_ports_are_open(cloud, capfd):
    assert run(f"import os; print(os.environ['{MANAGED_PORT_FORWARDS}'], os.environ['{OPEN_PORTS}'])") == 0
    assert capfd.readouterr().out == "yes small\n"


@pytest.mark.parametrize(("operation", "is_opened"), [("refresh", True), ("preview", False)])
def test_refresh_reaches_a_node_in_maintenance_mode_and_a_preview_does_not(operation, is_opened, cloud, monkeypatch):
    cloud.deployed.remove(WORKER)
    reachable = set()
    monkeypatch.setattr(PortKeeper, "keep_for", lambda *_: reachable.update(asyncio.run(cloud.reachable())))
    assert run_with_open_ports(Launch(["true", operation], os.environ, None)) == 0
    assert (50121 in reachable) is is_opened


def test_keeper_can_exit_while_its_owner_still_runs(cloud, monkeypatch):
    monkeypatch.setattr(port_keeper, "is_running", Mock(side_effect=[True, False]))
    before = set(threading.enumerate())
    keeper = PortKeeper(cloud.stack, PortRequest(cloud.cluster, "not-a-key", Purpose.UPDATE, [4321]), {})
    keeper._process._thread.join()
    blocking = [thread for thread in set(threading.enumerate()) - before if not thread.daemon]
    keeper._process.communicate()
    assert blocking == [] and asyncio.run(cloud.rules()) == set()


def test_ports_are_closed_when_their_command_is_killed(cloud):
    keeper = PortKeeper(cloud.stack, PortRequest(cloud.cluster, "not-a-key", Purpose.COMMAND), {})
    assert asyncio.run(cloud.reachable()) == ALL_PORTS
    keeper._process.communicate()  # closes the pipe without a message
    assert asyncio.run(cloud.rules()) == set()


def test_ports_stay_open_until_the_pulumi_of_a_killed_command_has_exited(cloud, monkeypatch):
    monkeypatch.setattr(port_keeper, "is_running", is_running := Mock(side_effect=[True, True, False]))
    keeper = PortKeeper(cloud.stack, PortRequest(cloud.cluster, "not-a-key", Purpose.UPDATE), {})
    keeper.keep_for(4321)
    keeper._process.communicate()
    assert is_running.mock_calls == [call(4321)] * 3
    assert asyncio.run(cloud.rules()) == set()


def test_ports_stay_open_until_the_pulumi_of_a_failed_program_has_exited(cloud, monkeypatch):
    monkeypatch.setattr(port_keeper, "is_running", is_running := Mock(side_effect=[True, True, False]))
    engine = Engine(cloud.stack, {}, (4321,))
    keeper = asyncio.run(PortKeeper.open(engine, cloud.cluster, "not-a-key", is_update=True))
    keeper._process.communicate()
    assert is_running.mock_calls == [call(4321)] * 3
    assert asyncio.run(cloud.rules()) == set()


def test_failure_to_close_ports_warns_and_fails_the_run(cloud, capfd):
    cloud.errors["DELETE"] = [503] * 99
    assert run() == 1
    err = capfd.readouterr().err
    assert "THE NODES OF small MAY STILL BE OPEN TO THE" in err and "talos-stacks recover --stack small" in err


async def test_rejected_key_is_not_tried_again_to_close_the_ports(cloud):
    user = await cloud.opened()
    user.gateway.close = AsyncMock(side_effect=PortForwardError("denied", is_permanent=True))
    with pytest.raises(PortForwardError, match=r"MAY STILL BE OPEN.*denied"):
        await user.close()
    assert user.gateway.close.await_count == 1


def test_pulumi_does_not_start_if_ports_cannot_open(cloud, tmp_path, capfd):
    cloud.errors["POST"] = [403]
    assert run(folder=tmp_path / "nowhere") == 1
    assert "MAY STILL" not in capfd.readouterr().err


@pytest.mark.parametrize("first", USERS)
@pytest.mark.parametrize("last", USERS)
async def test_only_the_last_user_closes_the_ports(first, last, cloud):
    early, late = await asyncio.gather(cloud.opened(first), cloud.opened(last))
    assert await early.close() == 0 and await cloud.reachable() == ALL_PORTS
    await late.close()
    assert await cloud.rules() == set()


async def after(steps, work):
    for _ in range(steps):
        await asyncio.sleep(0)
    return await work


async def test_update_keeps_its_ports_whenever_it_starts_during_the_end_of_a_command(cloud):
    for steps in range(0, 24, 4):
        command = await cloud.opened()
        close = command.gateway.close
        command.gateway.close = lambda ports, close=close: after(40, close(ports))
        _, update = await asyncio.gather(command.close(), after(steps, cloud.opened(Purpose.UPDATE)))
        assert await cloud.reachable() == ALL_PORTS
        await update.close()


async def test_users_that_end_together_leave_nothing_open(cloud):
    users = await asyncio.gather(*(cloud.opened() for _ in range(3)))
    await asyncio.gather(*(user.close() for user in users))
    assert await cloud.rules() == set()


@pytest.mark.parametrize("has_joined", [True, False])
async def test_new_node_has_a_port_only_for_its_update_or_once_it_has_joined(has_joined, cloud):
    cloud.deployed.remove(WORKER)
    worker = cloud.cluster["nodes"].pop()
    older_checkout = await cloud.opened()
    cloud.cluster["nodes"].append(worker)
    await (await cloud.opened()).close()
    assert 50121 not in await cloud.reachable()
    update = await cloud.opened(Purpose.UPDATE)
    assert await cloud.reachable() == ALL_PORTS
    cloud.deployed += [WORKER] if has_joined else []
    await update.close()
    assert (50121 in await cloud.reachable()) is has_joined
    await older_checkout.close()
    assert await cloud.rules() == set()


@pytest.mark.parametrize("deployed", [[CONTROL_PLANE, WORKER], [CONTROL_PLANE]])
async def test_retired_node_has_a_port_only_until_it_is_removed(deployed, cloud):
    cloud.cluster["nodes"][-1]["retire"] = True
    cloud.deployed = deployed
    await cloud.opened(Purpose.UPDATE)
    assert (50121 in await cloud.reachable()) is (WORKER in deployed)


@pytest.mark.parametrize("is_running", [True, False])
async def test_lease_expires_unless_its_holder_renews_it(is_running, cloud, monkeypatch):
    update = await cloud.opened(Purpose.UPDATE)
    for minutes in (7, 14):
        set_clock_ahead(monkeypatch, minutes)
        if is_running:
            await update._hold(update._lease_kind)
    await (await cloud.opened()).close()
    assert len(await cloud.rules()) == (len(ALL_PORTS) + 1 if is_running else 0)


async def test_lease_is_renewed_early_enough_for_a_clock_that_is_five_minutes_ahead(cloud, monkeypatch):
    update = await cloud.opened(Purpose.UPDATE)
    for minutes in (3, 6, 9):
        set_clock_ahead(monkeypatch, minutes)
        await update._hold(update._lease_kind)
    set_clock_ahead(monkeypatch, 9 + 5)
    await (await cloud.opened()).close()
    assert await cloud.reachable() == ALL_PORTS


async def test_lease_that_is_still_valid_is_kept_when_the_clock_is_set_back(cloud, monkeypatch):
    update = await cloud.opened(Purpose.UPDATE)
    rules = await cloud.rules()
    set_clock_ahead(monkeypatch, -5)
    await update._hold(update._lease_kind)
    assert await cloud.rules() == rules


async def test_recovery_closes_the_ports_of_a_killed_update_but_not_those_of_a_running_command(cloud, monkeypatch):
    await cloud.opened(Purpose.UPDATE)
    assert await cloud.user(Purpose.REPAIR).close_leftovers() == len(ALL_PORTS) and await cloud.rules() == set()

    async def until_a_lease_is_back(_):
        async with asyncio.timeout(60):
            while len(await cloud.rules()) < len(ALL_PORTS) + 2:
                pass

    command, end = await cloud.opened(), asyncio.Event()
    keeping = asyncio.create_task(command.keep_open_until(asyncio.create_task(end.wait())))
    monkeypatch.setattr(port_leases, "asyncio", SimpleNamespace(sleep=until_a_lease_is_back))
    closed = await cloud.user(Purpose.REPAIR).close_leftovers()
    end.set()
    await keeping
    assert closed == 0 and await cloud.rules() == set()


@pytest.mark.parametrize("minutes", [60, -60])
@pytest.mark.parametrize("purpose", [*USERS, Purpose.REPAIR])
async def test_wrong_clock_does_not_close_the_ports_of_a_running_command(minutes, purpose, cloud, monkeypatch, capfd):
    command = await cloud.opened()

    async def let_it_answer(_):
        set_clock_ahead(monkeypatch, 0)
        await command._hold(command._lease_kind)
        set_clock_ahead(monkeypatch, minutes)

    set_clock_ahead(monkeypatch, minutes)
    monkeypatch.setattr(port_leases, "asyncio", SimpleNamespace(sleep=let_it_answer))
    laptop = await cloud.opened(purpose)
    assert await (laptop.close_leftovers() if purpose is Purpose.REPAIR else laptop.close()) == 0
    assert await cloud.reachable() == ALL_PORTS and "the clocks of this machine" in capfd.readouterr().err


@pytest.mark.parametrize("has_lease", [True, False])
def test_recovery_that_stops_at_a_lock_closes_the_ports_of_an_abandoned_lease(has_lease, cloud, monkeypatch, capfd):
    update = asyncio.run(cloud.opened(Purpose.UPDATE))
    if not has_lease:
        asyncio.run(update._leases.release())
    runner = LockHolder("runner", 1, "ci@runner")
    monkeypatch.setattr(
        recovery, "recover", lambda stack, force, *_, **__: require_dead_holders(stack, [runner], force)
    )
    assert recovery.run(cloud.stack, force=False, restore="") == 1
    assert "small is locked (ci@runner)" in capfd.readouterr().err
    assert asyncio.run(cloud.reachable()) == (set() if has_lease else ALL_PORTS)


async def test_preview_waits_for_the_ports_of_the_deployed_nodes_and_opens_no_other(cloud):
    cloud.deployed.remove(WORKER)
    await cloud.opened(Purpose.PREVIEW)
    assert await cloud.reachable() == {40111, 50111} and Gateway._is_in_maintenance.await_count == 1


@pytest.mark.parametrize("is_unfinished", [True, False])
async def test_update_waits_for_its_ports_only_if_it_looks_for_earlier_work(is_unfinished, cloud, monkeypatch):
    monkeypatch.setattr(port_forwards, "needs_nodes_for_preview", lambda _: is_unfinished)
    await cloud.opened(Purpose.UPDATE)
    assert Gateway._is_in_maintenance.called is is_unfinished


def test_nested_block_uses_the_ports_of_the_outer_one(cloud, capfd):
    with open_ports(cloud.stack, Purpose.PREVIEW):
        with open_ports(cloud.stack, Purpose.COMMAND):
            assert len(asyncio.run(cloud.rules())) == len(ALL_PORTS) + 1
        assert asyncio.run(cloud.reachable()) == ALL_PORTS
    assert asyncio.run(cloud.rules()) == set() and OPEN_PORTS not in os.environ and capfd.readouterr().err == ""


async def test_command_leaves_ports_without_a_lease_open_and_status_reports_only_those(cloud):
    async def reported():
        secrets = dict.fromkeys(("openstackSecret", "scalewaySecretKey"), "not-a-key")
        return set(await open_since(load(cloud.cluster), secrets, StateIndex.of_deployment(cloud.stack.deployment())))

    update = await cloud.opened(Purpose.UPDATE)
    assert await reported() == set()
    await update._leases.release()
    assert await cloud.user().open() is False
    assert await reported() == {CONTROL_PLANE, WORKER}


async def test_command_leaves_the_ports_to_an_update_that_makes_them_permanent(cloud):
    command = await cloud.opened()
    cloud.cluster["platform"]["talosApi"]["open"] = True
    update = await cloud.opened(Purpose.UPDATE)
    await command._hold(command._lease_kind)
    await update.close()
    await command.close()
    assert {rule.public for rule in await cloud.rules()} == ALL_PORTS


async def test_destroy_leaves_only_the_forwards_of_other_services(cloud):
    own = {PortForward(37000, WORKER, 8080), PortForward(62000, WORKER, 8081)}
    for forward in own:
        assert await cloud.user().gateway.add(forward)
    await cloud.opened()
    await cloud.user(Purpose.DESTROY).close()
    assert await cloud.rules() == own


async def test_command_waits_until_the_gateway_applies_its_forwards(cloud, monkeypatch):
    monkeypatch.setattr("talos_stacks.platforms.gateway._RETRY_SECONDS", 0)
    monkeypatch.setattr(Gateway, "_is_in_maintenance", probe := AsyncMock(side_effect=[None, None, False, False]))
    await cloud.opened()
    assert probe.await_count == 4


@pytest.mark.parametrize("tick", [0, 1500, 2980, 2999])
async def test_lease_lies_between_the_node_ports_and_the_lowest_forward_of_any_stack(tick, cloud, monkeypatch):
    monkeypatch.setattr(port_leases, "time", SimpleNamespace(time=lambda: 10 * tick))
    await cloud.opened()
    (lease,) = {rule.public for rule in await cloud.rules()} - ALL_PORTS
    lowest = min(port.public_port for port in node_ports(load(cloud.cluster), [IPv4Address("10.30.0.0")]))
    assert 32767 < lease < lowest < 60000


@pytest.mark.parametrize(("minutes", "is_respected"), [(5, True), (14, False)])
async def test_lease_of_release_0_9_keeps_the_ports_open_until_it_expires(minutes, is_respected, cloud, monkeypatch):
    public = 62000 + int(time.time() // 10) % 3000
    lease = PortForward(public, WORKER, LeaseKind.UPDATE + public % 20)
    assert await cloud.user().gateway.add(lease)
    set_clock_ahead(monkeypatch, minutes)
    await (await cloud.opened()).close()
    assert {rule.public for rule in await cloud.rules()} == ({*ALL_PORTS, public} if is_respected else set())


async def test_gateway_that_rejects_only_leases_causes_one_warning(cloud, capfd):
    user = cloud.user(Purpose.UPDATE)
    add = user.gateway.add = AsyncMock(return_value=False)
    assert await user.open() and await cloud.reachable() == ALL_PORTS
    attempts = add.await_count

    async def until_two_more_polls():
        async with asyncio.timeout(60):
            while add.await_count < 2 * attempts:
                await cloud.rules()

    await user.keep_open_until(asyncio.create_task(until_two_more_polls()))
    assert capfd.readouterr().err.count("the gateway of small has accepted no lease") == 1
    assert await cloud.rules() == set()


async def test_first_update_takes_its_lease_without_a_warning_once_any_node_exists(cloud, capfd):
    template = cloud.cluster["nodes"][-1]
    cloud.cluster["nodes"][1:1] = [template | {"name": f"new-{n}", "address": f"10.30.0.11{n}"} for n in range(2, 6)]
    cloud.deployed = []
    user, existing = cloud.user(Purpose.UPDATE), set()
    add, open_ports = user.gateway.add, user.gateway.open

    async def add_if_node_exists(forward):
        return forward.address in existing and await add(forward)

    user.gateway.add = add_if_node_exists
    user.gateway.open = lambda ports: open_ports([port for port in ports if port.address in existing])
    assert await user.open() and await cloud.rules() == set()
    existing.add(WORKER)
    assert await user.open() and len(await cloud.rules()) == 2
    assert "lease" not in capfd.readouterr().err
