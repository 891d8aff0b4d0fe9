"""Detecting an existing etcd, and waiting for the quorum check."""

import asyncio

import pytest
from grpclib.const import Status
from grpclib.exceptions import GRPCError

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.etcd import Existence
from talos_stacks.lifecycle.health.polling import Backoff
from talos_stacks.lifecycle.health.quorum import Decision, MemberOperation
from tests.clients.talos import machines
from tests.clients.talos.machines import FakeCluster, FakeMachine
from tests.clients.talos.pki import Authority
from tests.clients.talos.polls import ONE_POLL, wait_options

pytestmark = pytest.mark.slow


def down(call: str) -> None:
    raise GRPCError(Status.UNAVAILABLE, "node is down")


async def existence(cluster: FakeCluster, **options: object) -> Existence:
    return await etcd.existence(cluster.machines, cluster.credentials, wait_options=wait_options(cluster, **options))


async def may_go_down(cluster: FakeCluster, machine: FakeMachine, **options: object) -> Decision:
    return await etcd.wait_for_quorum_check(
        MemberOperation.GOES_DOWN,
        machine,
        cluster.machines,
        cluster.credentials,
        wait_options=wait_options(cluster, **options),
        accept_loss=False,
    )


async def test_etcd_exists_if_any_node_runs_it() -> None:
    async with machines.cluster() as cluster:
        forever = asyncio.Event()
        cluster.machines[0].before = lambda call: forever.wait()
        cluster.machines[1].services["etcd"] = ("Preparing", False)
        result = await existence(cluster)
        assert result.where is cluster.machines[2] and result.exists is True


async def test_etcd_exists_if_a_stopped_member_has_data() -> None:
    async with machines.cluster(1) as cluster:
        cluster.machines[0].services["etcd"] = ("Failed", False)
        cluster.machines[0].etcd_data = True
        assert (await existence(cluster)).exists is True


async def test_no_etcd_if_all_nodes_are_unconfigured_or_unbootstrapped() -> None:
    async with machines.cluster(2) as cluster:
        preparing, fresh = cluster.machines
        preparing.services["etcd"] = ("Preparing", False)
        fresh.address = "127.7.0.9"
        context = machines.server_context(None, Authority().server(fresh.address))
        async with machines.serve_talos(fresh, context, cluster.ports.talos):
            assert (await existence(cluster)).exists is False


@pytest.mark.parametrize("kind", ["refuses", "hangs", "another cluster", "boots", "waits"])
async def test_one_node_in_unknown_state_makes_existence_unknown(kind: str) -> None:
    async with machines.cluster() as cluster:
        for machine in cluster.machines:
            machine.services["etcd"] = ("Preparing", False)
        quiet = cluster.machines[1]
        forever, other = asyncio.Event(), Authority()
        match kind:
            case "refuses" | "another cluster":
                quiet.address = "127.7.0.8"
            case "hangs":
                quiet.before = lambda call: forever.wait()
            case "boots":
                del quiet.services["etcd"]
            case "waits":
                quiet.services["etcd"] = ("Waiting", False)
        context = machines.server_context(other, other.server(quiet.address))
        where = quiet if kind == "another cluster" else FakeMachine("else", "127.7.0.10", cluster.etcd, 1)
        async with machines.serve_talos(where, context, cluster.ports.talos if where is quiet else 0):
            result = await existence(cluster, timeout=2.0, call_timeout=0.2, attempts=1)
        assert result.exists is None
        unknown = next(error for error in result.unknown if error.node.startswith("cp-2 (127.7.0."))
        assert "the node to report its etcd state, since a second bootstrap could split" in str(unknown)


async def test_existence_check_waits_for_a_booting_node() -> None:
    async with machines.cluster(1) as cluster:
        machine = cluster.machines[0]
        del machine.services["etcd"]

        def boot(call: str) -> None:
            if machine.calls.count("ServiceList") == 3:
                machine.services["etcd"] = ("Preparing", False)

        machine.before = boot
        assert (await existence(cluster)).exists is False


async def test_one_of_three_may_reboot_but_not_one_of_two() -> None:
    async with machines.cluster() as cluster:
        assert (await may_go_down(cluster, cluster.machines[0])).allowed
    async with machines.cluster(2) as cluster:
        with pytest.raises(NotReady, match=r"etcd has 2 voters \(cp-1, cp-2\), 2 up, quorum is 2 of 2"):
            await may_go_down(cluster, cluster.machines[0], timeout=600)


async def test_removed_member_blocks_rebooting_the_other_two() -> None:
    async with machines.cluster() as cluster:
        del cluster.etcd.members[0xA3]
        cluster.machines[2].services["etcd"] = ("Waiting", False)
        with pytest.raises(NotReady, match=r"not voters: cp-3 \(etcd is Waiting.*make cp-3 a voter first") as caught:
            await may_go_down(cluster, cluster.machines[0], backoff=ONE_POLL)
        assert "remove-member" not in str(caught.value)
        assert (await may_go_down(cluster, cluster.machines[2])).allowed


async def test_unknown_member_is_probed_before_suggesting_removal() -> None:
    async with machines.cluster(3) as cluster:
        unknown = cluster.machines.pop()
        with pytest.raises(NotReady, match=r"unknown member cp-3 at 127.7.0.3 .* and responds") as caught:
            await may_go_down(cluster, cluster.machines[0], backoff=ONE_POLL)
        assert "remove-member" not in str(caught.value) and "put it back into the stack file" in str(caught.value)
        unknown.before = down
        with pytest.raises(NotReady, match=r"does not respond \(node is down\).*etcd remove-member 00000000000000a3"):
            await may_go_down(cluster, cluster.machines[0], backoff=ONE_POLL)


async def test_changed_control_plane_address_gets_its_own_hint() -> None:
    async with machines.cluster(3) as cluster:
        cluster.machines[2] = FakeMachine("cp-3", "127.7.0.9", cluster.etcd, 0xA3)
        with pytest.raises(NotReady, match=r"a node is identified by its address: put 127\.7\.0\.3 back") as caught:
            await may_go_down(cluster, cluster.machines[0], backoff=ONE_POLL)
        assert "remove-member" not in str(caught.value)


async def test_down_member_gets_time_to_recover_when_others_are_down() -> None:
    async with machines.cluster() as cluster:
        _, second, third = cluster.machines
        second.services["etcd"] = third.services["etcd"] = ("Failed", False)
        with pytest.raises(NotReady, match="etcd is not running on cp-3"):
            await may_go_down(cluster, third, backoff=ONE_POLL)
        decision = await may_go_down(cluster, third, timeout=8.0, backoff=Backoff(0.5, 1.0, 0.5))
        assert decision.allowed and decision.while_down


async def test_only_control_planes_that_gave_up_joining_are_rebooted() -> None:
    reasons = ["failed to build initial etcd cluster: timeout"] * 2 + ["error verifying snapshot: invalid database"]
    async with machines.cluster(4) as cluster:
        for machine, reason in zip(cluster.machines, reasons, strict=False):
            machine.services["etcd"], machine.service_message = ("Failed", False), f"Failed to run pre stage: {reason}"
        cluster.machines[0].before = down
        lines: list[str] = []
        options = wait_options(cluster, report=lines.append, attempts=1)
        await etcd.retry_failed_joins(cluster.machines, cluster.credentials, wait_options=options)
    assert ["Reboot" in machine.calls for machine in cluster.machines] == [False, True, False, False]
    assert lines == ["cp-2 (127.7.0.2): it has stopped trying to join etcd; rebooting it"]
