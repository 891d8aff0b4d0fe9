from dataclasses import replace

import pytest
from grpclib.const import Status
from grpclib.exceptions import GRPCError

from talos_stacks.clients.talos import Client, NotReady
from talos_stacks.lifecycle.health import cluster as gates
from talos_stacks.lifecycle.health import polling
from talos_stacks.lifecycle.health.conditions import WORKER, rebooted, unless_in_maintenance
from tests.clients.talos import machines
from tests.clients.talos.pki import Authority
from tests.clients.talos.polls import ONE_POLL, wait_options

pytestmark = pytest.mark.slow


def down(call: str) -> None:
    raise GRPCError(Status.UNAVAILABLE, "node is down")


async def test_control_plane_that_never_joined_does_not_block() -> None:
    async with machines.cluster() as cluster:
        del cluster.etcd.members[0xA3]
        cluster.machines[2].before = down
        await gates.wait_for_other_control_planes(
            cluster.machines[0], cluster.machines, cluster.credentials, wait_options=wait_options(cluster)
        )
        await gates.wait_for_member(
            cluster.machines[0], cluster.machines, cluster.credentials, wait_options=wait_options(cluster)
        )


async def test_down_member_blocks_changing_another() -> None:
    async with machines.cluster() as cluster:
        cluster.machines[2].before = down
        with pytest.raises(NotReady, match=r"(?m)^cp-3 .*node is down"):
            await gates.wait_for_other_control_planes(
                cluster.machines[0],
                cluster.machines,
                cluster.credentials,
                wait_options=wait_options(cluster, backoff=ONE_POLL),
            )


async def test_pool_caches_kubeconfig_until_it_is_rejected() -> None:
    async with machines.cluster(2) as cluster:
        one, other = cluster.machines
        options = wait_options(cluster, backoff=ONE_POLL)
        pool = options.client_pool(cluster.credentials)

        async def kubeconfig_calls() -> int:
            async with pool as client_pool:
                await gates.wait_for_other_control_planes(
                    one, cluster.machines, cluster.credentials, wait_options=options.with_pool(client_pool)
                )
            return other.calls.count("Kubeconfig")

        assert [await kubeconfig_calls(), await kubeconfig_calls()] == [1, 1]
        other.readyz = 401
        with pytest.raises(NotReady, match="status 401"):
            await kubeconfig_calls()
        other.readyz = 200
        assert await kubeconfig_calls() > 1


async def test_member_failing_during_the_wait_blocks_the_change() -> None:
    async with machines.cluster() as cluster:
        changing, late, dying = cluster.machines
        late.readyz = 500

        def meanwhile(_: str) -> None:
            late.readyz, dying.before = 200, down

        options = replace(wait_options(cluster), timeout=3, report=meanwhile)
        with pytest.raises(NotReady, match="cannot list the etcd members on cp-3"):
            await gates.wait_for_other_control_planes(
                changing, cluster.machines, cluster.credentials, wait_options=options
            )


async def test_split_member_lists_block_the_change() -> None:
    async with machines.cluster() as cluster:
        cluster.machines[2].etcd = machines.Etcd({0xA3: ("cp-3", False)})
        with pytest.raises(NotReady, match="cp-3 does not list cp-2 as a member"):
            options = wait_options(cluster, backoff=ONE_POLL)
            await gates.wait_for_other_control_planes(
                cluster.machines[0], cluster.machines, cluster.credentials, wait_options=options
            )


async def test_gate_fails_without_any_member_list() -> None:
    async with machines.cluster() as cluster:
        for machine in cluster.machines:
            machine.before = down
        expected = "so the state of etcd is unknown; the state of cp-1 is unknown: node is down"
        with pytest.raises(NotReady, match=expected):
            await gates.wait_for_other_control_planes(
                cluster.machines[0],
                cluster.machines,
                cluster.credentials,
                wait_options=wait_options(cluster, backoff=ONE_POLL),
            )


async def test_removal_is_suggested_only_for_unreachable_members() -> None:
    async with machines.cluster() as cluster:
        first, *_, last = cluster.machines

        async def error() -> str:
            with pytest.raises(NotReady) as caught:
                options = wait_options(cluster, backoff=ONE_POLL)
                await gates.wait_to_join(first, cluster.machines, cluster.credentials, wait_options=options)
            return str(caught.value)

        last.services["etcd"] = ("Failed", False)
        assert "see `talosctl -n 127.7.0.3 service etcd`" in (message := await error()) and "remove" not in message
        last.before = down
        assert "if it is permanently lost" in (message := await error()) and "127.7.0.1 etcd remove-member" in message


async def test_reboot_is_detected_by_a_new_boot_id() -> None:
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
        checks = [(machine, [rebooted(before)])]
        await polling.wait(checks, cluster.credentials, wait_options=wait_options(cluster, attempts=1))
        assert len(machine.calls) == 4


async def test_wait_skips_maintenance_mode_but_not_unhealthy_workers() -> None:
    async with machines.cluster(2) as cluster:
        unhealthy, fresh = cluster.machines
        fresh.address = "127.7.0.9"
        context = machines.server_context(None, Authority().server(fresh.address))
        async with machines.serve_talos(fresh, context, cluster.ports.talos):
            checks = [(machine, [unless_in_maintenance(*WORKER)]) for machine in cluster.machines]
            await polling.wait(checks, cluster.credentials, wait_options=wait_options(cluster))
            unhealthy.services["kubelet"] = ("Waiting", False)
            with pytest.raises(NotReady, match=r"^cp-1 .*kubelet is Waiting"):
                await polling.wait(checks, cluster.credentials, wait_options=wait_options(cluster, backoff=ONE_POLL))


async def test_maintenance_mode_does_not_count_as_unhealthy() -> None:
    async with machines.cluster(3) as cluster:
        healthy, unhealthy, fresh = cluster.machines
        fresh.address = "127.7.0.9"
        unhealthy.services["kubelet"] = ("Waiting", False)
        context = machines.server_context(None, Authority().server(fresh.address))
        async with machines.serve_talos(fresh, context, cluster.ports.talos):
            checks = [(machine, [unless_in_maintenance(*WORKER)]) for machine in (healthy, unhealthy, fresh)]
            failures = await polling.not_ready(
                checks, cluster.credentials, wait_options=wait_options(cluster, backoff=ONE_POLL)
            )
        assert set(failures) == {unhealthy.name}
