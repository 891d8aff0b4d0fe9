"""Which ports are opened and closed, and when, if the gateway, the state or another user of the ports misbehaves."""

import asyncio
import json
import os
from unittest.mock import AsyncMock

import pytest

from talos_stacks.core import tokens
from talos_stacks.core.errors import PulumiError
from talos_stacks.core.internal_variables import OPEN_PORTS
from talos_stacks.core.ports import PortForward
from talos_stacks.engine.cluster.node_ports import note_closed_ports
from talos_stacks.engine.launcher import Launch
from talos_stacks.engine.ports import port_keeper
from talos_stacks.engine.ports.port_access import close_leftover_ports, open_ports, run_with_open_ports
from talos_stacks.engine.ports.port_forwards import Purpose, open_since
from talos_stacks.engine.ports.port_leases import LeaseKind, Leases
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.platforms.gateway import PortForwardError
from talos_stacks.state import StateIndex
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.engine.ports.gateways import ALL_PORTS, CONTROL_PLANE, WORKER
from tests.engine.ports.keeper_thread import KeeperThread
from tests.engine.ports.memory_gateway import MemoryCloud
from tests.state.entries import membership, resource

DOWN = PortForwardError("the API is down")
DENIED = PortForwardError("the key is rejected", is_permanent=True)
OF_CONTROL_PLANE = {40111, 50111}


@pytest.fixture
def cloud(virtual_clock, monkeypatch):
    cloud = MemoryCloud(monkeypatch)
    monkeypatch.setattr(port_keeper, "_start_process", KeeperThread)
    monkeypatch.setattr(PulumiStack, "selected_by", lambda *_: cloud.stack)
    return cloud


async def take_lease(cloud, kind):
    await Leases(cloud.user().gateway, [CONTROL_PLANE]).hold(kind)


async def keep_open(user, seconds):
    await user.keep_open_until(asyncio.create_task(asyncio.sleep(seconds)))


@pytest.mark.parametrize("error", [DOWN, asyncio.CancelledError(), KeyError()], ids=repr)
async def test_opening_that_fails_halfway_closes_the_ports_again(cloud, error):
    cloud.errors["open"] = [error]
    with pytest.raises(type(error)):
        await cloud.user().open()
    assert cloud.rules == set()


async def test_rejected_key_is_reported_as_such_and_not_as_a_failure_to_close(cloud):
    cloud.errors = {"open": [DENIED], "close": [DENIED]}
    with pytest.raises(PortForwardError, match=r"^the key is rejected$"):
        await cloud.user().open()


async def test_command_stops_if_the_gateway_accepts_no_forward_but_an_update_may_yet_create_the_nodes(cloud):
    cloud.missing = {CONTROL_PLANE, WORKER}
    with pytest.raises(PortForwardError, match="has accepted no port forward to a node"):
        await cloud.user().open()
    assert await cloud.user(Purpose.PREVIEW).open() and await cloud.user(Purpose.UPDATE).open()


async def test_command_has_nothing_to_open_before_the_first_node_is_deployed(cloud):
    cloud.deployed, cloud.others = [], [resource(tokens.SECRETS, "machine-secrets")]
    await cloud.opened()
    assert cloud.reachable == set()


@pytest.mark.parametrize(
    ("purpose", "mode", "awaited"),
    [
        (Purpose.COMMAND, "during-up", [{50111, 50121}]),
        (Purpose.PREVIEW, "during-up", [{50111, 50121}]),
        (Purpose.PREVIEW, True, []),
        (Purpose.REPAIR, "during-up", []),
    ],
)
async def test_only_a_user_that_asks_each_node_once_waits_for_new_forwards(cloud, purpose, mode, awaited):
    cloud.set_mode(mode)
    await cloud.opened(purpose)
    assert cloud.awaited == awaited


async def test_update_that_looks_for_earlier_work_does_not_wait_for_a_new_node(cloud, monkeypatch):
    monkeypatch.setattr("talos_stacks.engine.ports.port_forwards.needs_nodes_for_preview", lambda _: True)
    cloud.deployed.remove(WORKER)
    await cloud.opened(Purpose.UPDATE)
    await cloud.opened(Purpose.REPAIR)
    assert (cloud.reachable, cloud.awaited) == (ALL_PORTS, [{50111}])


@pytest.mark.parametrize("purpose", [Purpose.COMMAND, Purpose.REBUILD])
async def test_lost_state_does_not_keep_the_nodes_of_the_stack_file_closed(cloud, purpose):
    cloud.deployed = []
    cloud.cluster["nodes"][-1]["retire"] = True
    await cloud.opened(purpose)
    assert (cloud.reachable, cloud.awaited) == (ALL_PORTS, [{50111, 50121}] if purpose is Purpose.COMMAND else [])


async def test_retired_node_that_has_only_its_machine_left_gets_a_port(cloud):
    cloud.cluster["nodes"][-1]["retire"] = True
    cloud.deployed.remove(WORKER)
    cloud.others = [resource(tokens.SCALEWAY_SERVER, "small-worker", tokens.SCALEWAY_NODE, id="1")]
    await cloud.opened(Purpose.UPDATE)
    assert cloud.reachable == ALL_PORTS


@pytest.mark.parametrize(
    ("rejection", "missing", "lines"), [("it is taken", {WORKER}, 1), ("it is taken", set(), 0), ("", {WORKER}, 0)]
)
async def test_rejected_forward_is_reported_once_unless_another_user_has_created_it(
    cloud, capsys, rejection, missing, lines
):
    cloud.rejection, cloud.missing = rejection, missing
    await keep_open(await cloud.opened(Purpose.UPDATE), 10)
    assert capsys.readouterr().err.splitlines() == ["it is taken"] * lines


async def test_keeper_outlasts_an_outage_and_restores_a_port_and_its_lease(cloud, virtual_clock, capsys):
    user, seen = await cloud.opened(Purpose.UPDATE), []
    cloud.drop_port(50121)
    cloud.drop_leases()
    cloud.errors["add"] = [DOWN, DOWN, DENIED]
    for seconds in (11, 13):
        virtual_clock.later(seconds, lambda: seen.append((set(cloud.reachable), len(cloud.leases))))
    await keep_open(user, 14)
    assert seen == [(OF_CONTROL_PLANE, 0), (ALL_PORTS, 1)]
    assert capsys.readouterr().err.splitlines() == [str(DOWN), str(DENIED)]
    assert (cloud.rules, virtual_clock.now) == (set(), pytest.approx(14))


async def test_keeper_that_crashes_closes_the_ports_only_when_their_user_has_ended(cloud, virtual_clock):
    user = await cloud.opened(Purpose.UPDATE)
    cloud.errors["open"] = [KeyError()]
    with pytest.raises(KeyError):
        await keep_open(user, 60)
    assert (cloud.rules, virtual_clock.now) == (set(), pytest.approx(60))


async def test_closing_is_tried_five_times_with_pauses(cloud, virtual_clock):
    user = await cloud.opened()
    cloud.errors["close"] = [DOWN] * 9
    with pytest.raises(PortForwardError, match=r"MAY STILL BE OPEN.*the API is down"):
        await user.close()
    assert (len(cloud.errors["close"]), virtual_clock.now) == (4, pytest.approx(12))
    assert await user.close() == len(ALL_PORTS)


async def test_full_quota_does_not_stop_the_closing(cloud):
    user = await cloud.opened()
    cloud.errors["add"] = [DOWN] * 9
    await user.close()
    assert cloud.rules == set()


async def test_state_that_cannot_be_read_opens_nothing(cloud):
    cloud.stack.deployment.side_effect = PulumiError("the backend is down")
    with pytest.raises(PortForwardError, match="cannot read the state of small: the backend is down"):
        cloud.user()


async def test_state_that_cannot_be_read_any_more_keeps_the_ports_open_only_for_another_user(cloud, capsys):
    first, last = await cloud.opened(), await cloud.opened()
    cloud.stack.deployment.side_effect = PulumiError("the backend is down")
    assert await first.close() == 0 and cloud.reachable == ALL_PORTS
    (notice,) = capsys.readouterr().err.splitlines()
    assert "another command or update uses the ports" in notice
    await last.close()
    assert (cloud.rules, capsys.readouterr().err) == (set(), "")


@pytest.mark.parametrize(
    ("kind", "left"),
    [
        (LeaseKind.PERMANENT, ALL_PORTS),
        (LeaseKind.UPDATE, ALL_PORTS),
        (LeaseKind.COMMAND, OF_CONTROL_PLANE),
        (LeaseKind.CLOSING, set()),
    ],
)
async def test_port_of_a_new_node_stays_open_only_for_another_update(cloud, kind, left):
    cloud.deployed.remove(WORKER)
    user = await cloud.opened(Purpose.UPDATE)
    await take_lease(cloud, kind)
    await user.close()
    assert cloud.reachable == left


async def test_last_update_closes_the_port_of_a_node_that_another_update_has_added(cloud):
    worker = cloud.cluster["nodes"].pop()
    cloud.deployed.remove(WORKER)
    older_checkout = await cloud.opened(Purpose.UPDATE)
    cloud.cluster["nodes"].append(worker)
    update = await cloud.opened(Purpose.UPDATE)
    cloud.deployed.append(WORKER)
    await older_checkout._hold(LeaseKind.UPDATE)
    await update.close()
    await older_checkout.close()
    assert cloud.rules == set()


async def test_command_takes_over_the_ports_of_a_process_that_was_killed_while_it_closed_them(cloud, virtual_clock):
    await cloud.opened(Purpose.UPDATE)
    cloud.drop_leases()
    await take_lease(cloud, LeaseKind.CLOSING)
    cloud.drop_port(50121)
    user = await cloud.opened()
    assert (cloud.reachable, virtual_clock.now) == (ALL_PORTS, pytest.approx(87))
    await user.close()
    assert cloud.rules == set()


@pytest.mark.parametrize("is_complete", [True, False])
async def test_command_warns_if_only_some_ports_are_open_without_a_lease(cloud, capsys, is_complete):
    await cloud.opened(Purpose.UPDATE)
    cloud.drop_leases()
    if not is_complete:
        cloud.drop_port(50121)
    rules = set(cloud.rules)
    assert await cloud.user().open() is False and cloud.rules == rules
    assert ("talos-stacks recover --stack small" in capsys.readouterr().err) is not is_complete


@pytest.mark.parametrize(("purpose", "mode"), [(Purpose.UPDATE, "during-up"), (Purpose.PREVIEW, True)])
async def test_update_and_permanent_mode_take_over_ports_without_a_lease(cloud, purpose, mode):
    await cloud.opened(Purpose.UPDATE)
    cloud.drop_leases()
    cloud.set_mode(mode)
    assert await cloud.user(purpose).open()


@pytest.mark.parametrize(("starts_later", "is_accepted"), [(False, False), (True, False), (True, True)])
async def test_missing_lease_is_reported_as_soon_as_a_node_has_a_port(
    cloud, virtual_clock, capsys, starts_later, is_accepted, monkeypatch
):
    async def reject(_):
        return False

    user = cloud.user(Purpose.UPDATE)
    if not is_accepted:
        monkeypatch.setattr(user.gateway, "add", reject)
    cloud.missing = {CONTROL_PLANE, WORKER} if starts_later else set()
    await user.open()
    assert ("accepted no lease" in capsys.readouterr().err) is not starts_later
    virtual_clock.later(1, cloud.missing.clear)
    await keep_open(user, 10)
    assert ("accepted no lease" in capsys.readouterr().err) is (starts_later and not is_accepted)


async def test_stack_without_forwards_takes_no_lease_and_gets_no_warning(cloud, capsys):
    await cloud.opened(Purpose.UPDATE)
    cloud.drop_leases()
    cloud.set_mode(False)
    cloud.errors["add"] = [KeyError()]
    await (await cloud.opened(Purpose.REPAIR)).close()
    assert (cloud.rules, capsys.readouterr().err) == (set(), "")


def test_recovery_leaves_a_gateway_alone_that_only_other_stacks_use(cloud, capsys):
    cloud.rules = {other := PortForward(50200, "10.30.0.200", 50000)}
    cloud.errors["add"] = [KeyError()]
    assert close_leftover_ports(cloud.stack) == 0
    assert (cloud.rules, capsys.readouterr().err) == ({other}, "")


def test_recovery_removes_a_lease_that_is_all_that_a_killed_update_has_left(cloud):
    asyncio.run(take_lease(cloud, LeaseKind.UPDATE))
    assert close_leftover_ports(cloud.stack) == 0 and cloud.rules == set()


@pytest.mark.parametrize(("errors", "code", "fact"), [([], 0, "closed their ports"), ([DENIED], 1, "MAY STILL BE")])
def test_recovery_says_whether_it_has_closed_the_ports(cloud, capsys, errors, code, fact):
    asyncio.run(cloud.opened(Purpose.UPDATE))
    cloud.errors["close"] = list(errors)
    assert close_leftover_ports(cloud.stack) == code and fact in capsys.readouterr().err


@pytest.mark.parametrize(
    ("mode", "minutes", "has_key", "is_reported"),
    [("during-up", 0, True, False), ("during-up", 14, True, True), (False, 0, True, True), (False, 0, False, False)],
)
async def test_open_ports_are_reported_unless_a_running_user_may_have_them(
    cloud, virtual_clock, mode, minutes, has_key, is_reported
):
    await cloud.opened()
    cloud.set_mode(mode)
    virtual_clock.advance(60 * minutes)
    cloud.rules.add(PortForward(50200, "10.30.0.200", 50000))
    found = await open_since(load(cloud.cluster), {"scalewaySecretKey": "not-a-key"} if has_key else {}, StateIndex())
    assert found == ({CONTROL_PLANE: "noon", WORKER: "noon"} if is_reported else {})


@pytest.mark.parametrize("has_nodes", [True, False])
def test_destroy_has_open_ports_only_while_it_has_nodes_to_reset(cloud, has_nodes):
    asyncio.run(cloud.opened(Purpose.UPDATE))
    cloud.drop_leases()
    cloud.others = [membership("small-worker", WORKER)] * has_nodes
    seen = []
    assert (
        run_with_open_ports(Launch(["pulumi", "destroy"], {}, None), lambda _: seen.append(cloud.reachable) or 0) == 0
    )
    assert (seen, cloud.rules) == ([ALL_PORTS if has_nodes else set()], set())


def test_failure_to_close_keeps_the_exit_code_of_a_failed_pulumi(cloud, capfd):
    cloud.errors["close"] = [DENIED]
    assert run_with_open_ports(Launch(["pulumi", "up"], {}, None), lambda _: 7) == 7
    assert "error: THE GATEWAY'S PORTS MAY STILL BE OPEN" in capfd.readouterr().err


def test_command_stops_if_the_config_that_says_how_to_open_the_ports_is_unreadable(cloud):
    cloud.config.clear()
    with pytest.raises(PulumiError, match="cannot read the config of small"), open_ports(cloud.stack, Purpose.COMMAND):
        pytest.fail("the command has begun")


def test_ports_of_another_stack_stay_announced(cloud, monkeypatch):
    monkeypatch.setenv(OPEN_PORTS, "other")
    with open_ports(cloud.stack, Purpose.COMMAND):
        assert (os.environ[OPEN_PORTS], cloud.reachable) == ("other small", ALL_PORTS)
    assert os.environ[OPEN_PORTS] == "other"


def test_reset_within_a_command_opens_the_port_of_a_node_in_maintenance_mode(cloud):
    cloud.deployed.remove(WORKER)
    with open_ports(cloud.stack, Purpose.COMMAND), open_ports(cloud.stack):
        assert cloud.reachable == ALL_PORTS
    assert cloud.rules == set()


def test_gateway_may_be_in_a_shared_file(cloud, tmp_path):
    (tmp_path / "base.yaml").write_text(json.dumps(cloud.cluster))
    cloud.stack.folder = tmp_path
    cloud.config["talos-stacks:cluster"] = {"objectValue": {"extends": ["base.yaml"]}}
    with open_ports(cloud.stack):
        assert cloud.reachable == ALL_PORTS


@pytest.mark.parametrize(
    ("settings", "tools"),
    [
        ({"talosApi": {"open": True}}, []),
        ({}, ["talosctl", "kubectl"]),
        ({"kubernetesApi": {"open": True}}, ["talosctl"]),
    ],
)
def test_user_is_told_which_tools_find_their_ports_closed(cloud, capsys, settings, tools):
    cloud.cluster["platform"] |= settings
    note_closed_ports(load(cloud.cluster))
    warning = capsys.readouterr().err
    assert [tool for tool in ("talosctl", "kubectl") if tool in warning] == tools


def test_recovery_closes_the_port_of_a_load_balancer_that_is_left_alone(cloud):
    cloud.cluster["apiServer"] = {"loadBalancers": ["10.30.0.5"]}
    cloud.rules = {PortForward(40005, "10.30.0.5", 6443)}
    assert close_leftover_ports(cloud.stack) == 0 and cloud.rules == set()


async def test_rejection_that_ends_leaves_no_empty_line(cloud, capsys):
    cloud.rejection, cloud.missing = "it is taken", {WORKER}
    user = await cloud.opened(Purpose.UPDATE)
    cloud.rejection = ""
    await keep_open(user, 10)
    assert capsys.readouterr().err == "it is taken\n"


async def test_update_that_was_alone_closes_its_ports_without_waiting_for_the_state(cloud):
    user = await cloud.opened(Purpose.UPDATE)
    cloud.stack.deployment.reset_mock()
    await user.close()
    assert cloud.rules == set() and not cloud.stack.deployment.called


async def test_permanent_ports_are_checked_for_unconfigured_nodes_although_a_command_runs(cloud):
    cloud.set_mode(True)
    user = await cloud.opened(Purpose.UPDATE)
    await take_lease(cloud, LeaseKind.COMMAND)
    user.gateway.close = AsyncMock(return_value=0)
    await user.close()
    assert {port.public for port in user.gateway.close.await_args.args[0]} == ALL_PORTS


async def test_platform_without_a_gateway_has_no_open_ports():
    assert await open_since(load(small_cluster("proxmox")), {"scalewaySecretKey": "not-a-key"}, StateIndex()) == {}
