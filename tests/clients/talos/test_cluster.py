from dataclasses import replace

import pytest
from grpclib.const import Status
from grpclib.exceptions import GRPCError

from talos_stacks.clients.talos import Client, NotReady
from talos_stacks.clients.talos import cluster as joined
from talos_stacks.clients.talos import polling as waiting
from talos_stacks.clients.talos.conditions import WORKER, rebooted, unless_in_maintenance
from tests.clients.talos import machines
from tests.clients.talos.pki import Authority
from tests.clients.talos.test_conditions import ONE_LOOK, patience


def down(call: str) -> None:
    raise GRPCError(Status.UNAVAILABLE, "down for today")


async def test_a_control_plane_that_never_joined_holds_nobody_up() -> None:
    async with machines.cluster() as cluster:
        del cluster.etcd.members[0xA3]
        cluster.machines[2].before = down
        await joined.wait_others(cluster.machines[0], cluster.machines, cluster.credentials, patience=patience(cluster))
        await joined.wait_member(cluster.machines[0], cluster.machines, cluster.credentials, patience=patience(cluster))


async def test_a_member_that_is_down_stops_the_change_of_another() -> None:
    async with machines.cluster() as cluster:
        cluster.machines[2].before = down
        with pytest.raises(NotReady, match=r"(?m)^cp-3 .*down for today"):
            await joined.wait_others(
                cluster.machines[0], cluster.machines, cluster.credentials, patience=patience(cluster, pace=ONE_LOOK)
            )


async def test_a_fleet_keeps_its_identity_in_kubernetes_between_waits_until_that_is_refused() -> None:
    async with machines.cluster(2) as cluster:
        one, other = cluster.machines
        how = patience(cluster, pace=ONE_LOOK)
        kept = how.fleet(cluster.credentials)

        async def identities() -> int:
            async with kept as fleet:
                await joined.wait_others(one, cluster.machines, cluster.credentials, patience=how.over(fleet))
            return other.calls.count("Kubeconfig")

        assert [await identities(), await identities()] == [1, 1]
        other.readyz = 401
        with pytest.raises(NotReady, match="status 401"):
            await identities()
        other.readyz = 200
        assert await identities() > 1


async def test_a_member_that_dies_while_another_is_waited_for_stops_the_change() -> None:
    async with machines.cluster() as cluster:
        changing, late, dying = cluster.machines
        late.readyz = 500

        def meanwhile(_: str) -> None:
            late.readyz, dying.before = 200, down

        how = replace(patience(cluster), timeout=3, report=meanwhile)
        with pytest.raises(NotReady, match="cp-3 does not say who the members are"):
            await joined.wait_others(changing, cluster.machines, cluster.credentials, patience=how)


async def test_members_that_are_healthy_each_and_do_not_know_each_other_stop_the_change() -> None:
    async with machines.cluster() as cluster:
        cluster.machines[2].etcd = machines.Etcd({0xA3: ("cp-3", False)})
        with pytest.raises(NotReady, match="cp-3 does not have it among the members"):
            how = patience(cluster, pace=ONE_LOOK)
            await joined.wait_others(cluster.machines[0], cluster.machines, cluster.credentials, patience=how)


async def test_without_anybody_who_knows_the_members_nothing_is_said() -> None:
    async with machines.cluster() as cluster:
        for machine in cluster.machines:
            machine.before = down
        with pytest.raises(NotReady, match=r"no control plane says who the members are; cp-1 is unknown: down"):
            await joined.wait_others(
                cluster.machines[0], cluster.machines, cluster.credentials, patience=patience(cluster, pace=ONE_LOOK)
            )


async def test_a_member_that_answers_is_mended_and_only_one_that_is_silent_may_be_removed() -> None:
    async with machines.cluster() as cluster:
        first, *_, last = cluster.machines

        async def said() -> str:
            with pytest.raises(NotReady) as refused:
                how = patience(cluster, pace=ONE_LOOK)
                await joined.wait_to_join(first, cluster.machines, cluster.credentials, patience=how)
            return str(refused.value)

        last.services["etcd"] = ("Failed", False)
        assert "`talosctl -n 127.7.0.3 service etcd` says why" in (words := await said()) and "remove" not in words
        last.before = down
        assert "if it is gone for good" in (words := await said()) and "etcdctl member remove" in words


async def test_a_reboot_is_over_when_the_machine_answers_from_another_boot() -> None:
    async with machines.cluster(1) as cluster:
        machine = cluster.machines[0]
        async with Client(machine.address, cluster.credentials, port=cluster.ports.talos) as client:
            before = await client.boot_id()
        machine.calls.clear()

        def reboot(call: str) -> None:
            match len(machine.calls):
                case 2:
                    down(call)
                case 4:
                    machine.boot_id = "second"

        machine.before = reboot
        wanted = [(machine, [rebooted(before)])]
        await waiting.wait(wanted, cluster.credentials, patience=patience(cluster, attempts=1))
        assert len(machine.calls) == 4


async def test_a_worker_in_maintenance_mode_is_not_waited_for_and_a_sick_one_is() -> None:
    async with machines.cluster(2) as cluster:
        sick, fresh = cluster.machines
        fresh.address = "127.7.0.9"
        context = machines.server_context(None, Authority().server(fresh.address))
        async with machines.serve_talos(fresh, context, cluster.ports.talos):
            wanted = [(machine, [unless_in_maintenance(*WORKER)]) for machine in cluster.machines]
            await waiting.wait(wanted, cluster.credentials, patience=patience(cluster))
            sick.services["kubelet"] = ("Waiting", False)
            with pytest.raises(NotReady, match=r"^cp-1 .*kubelet is Waiting"):
                await waiting.wait(wanted, cluster.credentials, patience=patience(cluster, pace=ONE_LOOK))


async def test_the_sick_are_those_that_are_not_healthy_and_not_in_maintenance_mode() -> None:
    async with machines.cluster(3) as cluster:
        well, sick, fresh = cluster.machines
        fresh.address = "127.7.0.9"
        sick.services["kubelet"] = ("Waiting", False)
        context = machines.server_context(None, Authority().server(fresh.address))
        async with machines.serve_talos(fresh, context, cluster.ports.talos):
            wanted = [(machine, [unless_in_maintenance(*WORKER)]) for machine in (well, sick, fresh)]
            found = await waiting.not_ready(wanted, cluster.credentials, patience=patience(cluster, pace=ONE_LOOK))
        assert set(found) == {sick.name}
