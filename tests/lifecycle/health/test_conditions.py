import asyncio
import re
import ssl
from collections.abc import Callable
from datetime import datetime, timedelta

import pytest
from grpclib.const import Status
from grpclib.exceptions import GRPCError

from talos_stacks.clients.kubernetes import client as kubernetes_client
from talos_stacks.clients.talos import NotReady, kubernetes
from talos_stacks.clients.talos.gen import resources_pb2
from talos_stacks.lifecycle.health import polling
from talos_stacks.lifecycle.health.cluster import wait_for_healthy_cluster
from talos_stacks.lifecycle.health.conditions import WORKER, Condition, control_plane
from tests.clients.talos import machines
from tests.clients.talos.machines import FakeCluster
from tests.clients.talos.pki import Authority
from tests.clients.talos.polls import ONE_POLL, wait_options

pytestmark = pytest.mark.slow


async def wait(cluster: FakeCluster, before_poll: Callable[[int], None] = lambda _: None, **options: object) -> int:
    """Wait for the first node, and return the number of polls."""
    first, *peers = cluster.machines
    polls = 0

    async def count(*_: object) -> None:
        nonlocal polls
        polls += 1
        before_poll(polls)

    conditions = (Condition("the count", count), *control_plane(peers))
    await polling.wait([(first, conditions)], cluster.credentials, wait_options=wait_options(cluster, **options))
    return polls


async def unmet(cluster: FakeCluster, **options: object) -> NotReady:
    """Return the error from a single poll of the first node."""
    with pytest.raises(NotReady) as caught:
        await wait(cluster, backoff=ONE_POLL, **options)
    return caught.value


async def test_healthy_control_plane_passes_in_one_poll() -> None:
    async with machines.cluster() as cluster:
        assert await wait(cluster) == 1


async def test_worker_is_ready_without_etcd() -> None:
    async with machines.cluster(1) as cluster:
        del cluster.machines[0].services["etcd"]
        await polling.wait([(cluster.machines[0], WORKER)], cluster.credentials, wait_options=wait_options(cluster))


async def test_wait_reports_each_condition_until_healthy() -> None:
    """The node advances by one step every other poll."""
    reports: list[str] = []
    async with machines.cluster() as cluster:
        machine = cluster.machines[0]
        machine.services["etcd"] = ("Preparing", False)
        machine.stage = resources_pb2.MACHINE_STAGE_BOOTING
        cluster.etcd.members[machine.member_id] = (machine.name, True)
        machine.readyz = 500

        def step(poll: int) -> None:
            match poll:
                case 3:
                    machine.stage = resources_pb2.MACHINE_STAGE_RUNNING
                case 5:
                    machine.services["etcd"] = ("Running", True)
                case 7:
                    cluster.etcd.members[machine.member_id] = (machine.name, False)
                case 9:
                    machine.readyz = 200

        assert await wait(cluster, step, report=reports.append) == 9
    assert reports == [
        "cp-1 (127.7.0.1): waiting for the node to finish booting",
        "cp-1 (127.7.0.1): waiting for etcd to be healthy",
        "cp-1 (127.7.0.1): waiting for the node to be a voting etcd member",
        "cp-1 (127.7.0.1): waiting for the node's Kubernetes API to be ready",
    ]


async def test_wait_survives_every_third_call_being_dropped() -> None:
    async with machines.cluster() as cluster:
        for machine in cluster.machines:

            def drop(call: str, machine: machines.FakeMachine = machine) -> None:
                if len(machine.calls) % 3 == 0:
                    raise GRPCError(Status.UNAVAILABLE, "dropped")

            machine.before = drop
        await wait(cluster)


@pytest.mark.parametrize(
    ("stage", "expected"),
    [
        (resources_pb2.MACHINE_STAGE_REBOOTING, "the machine stage is rebooting"),
        (resources_pb2.MACHINE_STAGE_UPGRADING, "the machine stage is upgrading"),
    ],
)
async def test_node_that_is_going_down_is_not_ready(stage: int, expected: str) -> None:
    async with machines.cluster() as cluster:
        cluster.machines[0].stage = stage
        assert (await unmet(cluster)).seen == expected


async def test_error_names_node_condition_observation_and_hint() -> None:
    async with machines.cluster() as cluster:
        cluster.machines[0].services["etcd"] = ("Preparing", False)
        problem = await unmet(cluster)
    assert problem.node == "cp-1 (127.7.0.1)"
    assert re.fullmatch(
        r"cp-1 \(127\.7\.0\.1\): waited \d+ s for etcd to be healthy; last seen: etcd is Preparing: health message; "
        r"see `talosctl -n 127\.7\.0\.1 dmesg`",
        str(problem),
    )


async def test_learner_is_not_healthy() -> None:
    async with machines.cluster() as cluster:
        cluster.etcd.members[cluster.machines[0].member_id] = ("cp-1", True)
        assert (await unmet(cluster)).seen == "cp-1 still lists cp-1 as a learner"


async def test_every_peer_must_list_the_member() -> None:
    async with machines.cluster() as cluster:
        cluster.machines[2].etcd = machines.Etcd({0xA3: ("cp-3", False)})
        assert (await unmet(cluster)).seen == "cp-3 does not list cp-1 as a member"


async def test_unreachable_peer_is_named() -> None:
    async with machines.cluster() as cluster:

        def refuse(call: str) -> None:
            raise GRPCError(Status.UNAVAILABLE, "node is down")

        cluster.machines[1].before = refuse
        assert (await unmet(cluster)).seen == "cannot list the etcd members on cp-2: node is down"


async def test_failing_readyz_checks_are_reported() -> None:
    async with machines.cluster() as cluster:
        cluster.machines[0].readyz = 500
        problem = await unmet(cluster)
    assert problem.waiting_for == "the node's Kubernetes API to be ready"
    assert problem.seen == "/readyz returned status 500, failing: etcd"


async def test_kubernetes_api_with_another_ca_is_not_trusted() -> None:
    async with machines.cluster() as cluster:
        other = Authority("kubernetes")
        cluster.machines[0].kubeconfig = machines.archive(machines.kubeconfig_text(other.pem, other.client()))
        assert "certificate verify failed" in (await unmet(cluster)).seen


async def test_hanging_node_times_out() -> None:
    async with machines.cluster() as cluster:
        forever = asyncio.Event()
        cluster.machines[0].before = lambda call: forever.wait()
        problem = await unmet(cluster, call_timeout=0.1)
    assert problem.waiting_for == "the Talos API to respond with the cluster's certificate"
    assert problem.seen.endswith("within 0.1 s")


async def test_timeout_interrupts_a_running_probe() -> None:
    async with machines.cluster() as cluster:
        forever = asyncio.Event()
        cluster.machines[0].before = lambda call: forever.wait()
        with pytest.raises(NotReady, match="no probe finished before the timeout"):
            await wait(cluster, timeout=0.3, attempts=100_000)


async def test_maintenance_mode_is_not_ready() -> None:
    async with machines.cluster() as cluster:
        machine = cluster.machines[0]
        machine.address = "127.7.0.9"
        context = machines.server_context(None, Authority().server(machine.address))
        async with machines.serve_talos(machine, context, cluster.ports.talos):
            problem = await unmet(cluster)
    assert problem.seen == "the node is in maintenance mode"
    assert "maintenance mode" in problem.hint


async def test_slow_node_in_maintenance_mode_is_still_detected() -> None:
    async with machines.cluster(2) as cluster:
        machine, running = cluster.machines
        machine.address = "127.7.0.9"

        def busy(call: str) -> None:
            if len(machine.calls) < 3:
                raise GRPCError(Status.DEADLINE_EXCEEDED)

        machine.before = busy
        context = machines.server_context(None, Authority().server(machine.address))
        async with machines.serve_talos(machine, context, cluster.ports.talos):
            options = wait_options(cluster, attempts=1)
            assert await polling.wait_for_api(machine, cluster.credentials, wait_options=options)
        assert len(machine.calls) == 3
        assert not await polling.wait_for_api(running, cluster.credentials, wait_options=options)


async def test_not_yet_valid_certificate_reports_both_times() -> None:
    async with machines.cluster() as cluster:
        machine = cluster.machines[0]
        machine.address = "127.7.0.9"
        ahead = cluster.authority.server(machine.address, age=-timedelta(days=3))
        context = machines.server_context(cluster.authority, ahead)
        async with machines.serve_talos(machine, context, cluster.ports.talos):
            problem = await unmet(cluster)
    times = re.search(r"the certificate is valid from (.*) UTC, local time is (.*) UTC$", problem.seen)
    assert times and timedelta(days=1) < datetime.fromisoformat(times[1]) - datetime.fromisoformat(times[2])
    assert problem.hint.startswith("fix the node's time")


async def test_unsynchronized_clock_reports_both_times() -> None:
    async with machines.cluster() as cluster:
        cluster.machines[0].synced = False
        problem = await unmet(cluster)
    assert problem.waiting_for == "the clock to be synchronized"
    assert re.search(r"node time is 2001-09-09 01:47:40 UTC, local time is 20.* UTC$", problem.seen)
    assert "network.timeServers" in problem.hint


async def test_long_wait_reports_heartbeats(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(polling, "HEARTBEAT_INTERVAL", 0.01)
    reports: list[str] = []
    async with machines.cluster() as cluster:
        machine = cluster.machines[0]
        machine.services["etcd"] = ("Preparing", False)

        def recover(call: str) -> None:
            if sum("still waiting for etcd to be healthy" in line for line in reports) >= 3:
                machine.services["etcd"] = ("Running", True)

        machine.before = recover
        await wait(cluster, report=reports.append)
    heartbeat = next(line for line in reports if "still waiting for etcd" in line)
    assert re.fullmatch(
        r"cp-1 \(127\.7\.0\.1\): still waiting for etcd to be healthy after \d+ s; "
        r"last seen: etcd is Preparing: health message",
        heartbeat,
    )


async def test_cluster_gate_names_every_unready_node() -> None:
    async with machines.cluster(4) as cluster:
        *control_planes, worker = cluster.machines
        del cluster.etcd.members[worker.member_id]
        await wait_for_healthy_cluster(
            control_planes, [worker], cluster.credentials, wait_options=wait_options(cluster)
        )
        control_planes[1].services["etcd"] = ("Failed", False)
        worker.services["kubelet"] = ("Waiting", False)
        with pytest.raises(NotReady) as caught:
            await wait_for_healthy_cluster(
                control_planes, [worker], cluster.credentials, wait_options=wait_options(cluster, backoff=ONE_POLL)
            )
    first, second = str(caught.value).splitlines()
    assert first.startswith("cp-2 (127.7.0.2): waited")
    assert second.startswith("cp-4 (127.7.0.4): waited")


async def test_unknown_member_is_named_with_its_id() -> None:
    async with machines.cluster() as cluster:
        cluster.etcd.members[0xBEEF] = ("cp-old", False)
        expected = r"unknown member cp-old at 127\.7\.0\.15 \(000000000000beef\).*does not respond.*etcd remove-member"
        with pytest.raises(NotReady, match=expected):
            await wait_for_healthy_cluster(
                cluster.machines, [], cluster.credentials, wait_options=wait_options(cluster, backoff=ONE_POLL)
            )


async def test_wait_can_be_canceled() -> None:
    async with machines.cluster() as cluster:
        cluster.machines[0].services["kubelet"] = ("Waiting", False)
        reported = asyncio.Event()
        task = asyncio.create_task(wait(cluster, report=lambda line: reported.set()))
        await reported.wait()
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task


async def test_readyz_fails_on_non_http_server_and_closed_port() -> None:
    async def noise(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"SSH-2.0\r\n")
        await writer.drain()
        writer.close()

    authority = Authority()
    pair = authority.server("127.7.0.1")
    admin = authority.client()
    context = kubernetes.Identity(authority.pem, admin.crt, admin.key).context()
    server = await asyncio.start_server(noise, "127.7.0.1", 0, ssl=machines.server_context(authority, pair))
    async with server:
        url = f"https://127.7.0.1:{server.sockets[0].getsockname()[1]}"
        with pytest.raises(kubernetes_client.KubernetesError, match=url):
            await kubernetes_client.Client(url, context).readiness()
    with pytest.raises(kubernetes_client.KubernetesError, match="connection attempts failed"):
        await kubernetes_client.Client(url, context).readiness()
    assert context.verify_mode is ssl.CERT_REQUIRED


@pytest.mark.parametrize("text", ["", "[]", "a: b", ": :", "current-context: x\ncontexts: []\n"])
def test_kubeconfig_without_credentials_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="the kubeconfig has no current context with a CA and a client certificate"):
        kubernetes.Identity.of(text)
