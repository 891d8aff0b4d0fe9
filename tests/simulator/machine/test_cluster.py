"""Three control plane nodes with a real etcd: membership, the VIP, the API server and health checks."""

import asyncio
import contextlib
import gzip
import tarfile
from unittest.mock import AsyncMock

import pytest
from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen.cluster_pb2 import HealthCheckRequest
from talos_stacks.clients.talos.gen.machine_pb2 import EtcdRemoveMemberByIDRequest, ResetRequest
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.simulator.machine import drain
from talos_stacks.simulator.machine.http import send_request
from talos_stacks.simulator.machine.pki import CertificateAuthority, client_context
from talos_stacks.simulator.machine.services import kubelet
from talos_stacks.simulator.networking.loadbalancer import LoadBalancer
from tests.documents import document
from tests.lifecycle.kubernetes_upgrade.support import api
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.support import CONTROL_PLANES, healthy_again, kubernetes, members

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


def vip_holder(lab: Lab) -> str:
    return next((machine.name for machine in lab.simulation.machines.values() if machine.describe()["vips"]), "")


async def test_all_control_planes_vote_and_agree_on_members(cluster: Lab) -> None:
    for name in CONTROL_PLANES:
        by_name = await members(cluster, name)
        assert sorted(by_name) == CONTROL_PLANES
        assert not any(member.is_learner for member in by_name.values())
    status = (await cluster.call(cluster.named("cp2"), "EtcdStatus")).messages[0].member_status
    assert status.member_id == (await members(cluster))["cp2"].id
    assert status.leader in {member.id for member in (await members(cluster)).values()}


async def test_kubelet_registration_keeps_a_concurrent_uncordon(cluster: Lab) -> None:
    nodes, session = (await api(cluster)).nodes, cluster.named("w1").session
    for _ in range(10):
        await nodes.patch("w1", {"metadata": {"annotations": {CORDON: "true"}}, "spec": {"unschedulable": True}})
        uncordon = {"metadata": {"annotations": {CORDON: None}}, "spec": {"unschedulable": None}}
        await asyncio.gather(nodes.patch("w1", uncordon), nodes.put("w1", kubelet.node(session)))
        node = await nodes.one("w1")
        assert not node["spec"].get("unschedulable") and CORDON not in node["metadata"].get("annotations", {})


async def test_talos_retries_its_own_uncordon(cluster: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    marked = {"metadata": {"annotations": {"talos.dev/cordoned": "true"}}}
    monkeypatch.setattr(drain, "get_node", AsyncMock(return_value=marked))
    monkeypatch.setattr(drain, "_set_cordoned", AsyncMock(side_effect=[False, True]))
    await drain.uncordon(cluster.named("w1").session)
    assert len(cluster.events("uncordoned", "w1")) == 1


async def test_label_changes_reach_the_node_and_keep_foreign_taints(cluster: Lab) -> None:
    nodes, taints = (await api(cluster)).nodes, [{"key": "manual", "effect": "NoSchedule"}]
    await nodes.patch("w1", {"spec": {"taints": taints}})

    async def labeled() -> dict | None:
        node = await nodes.one("w1")
        return node if node and "rack" in node["metadata"]["labels"] else None

    config = cluster.configuration("w1", "worker", document("KubeNodeConfig", labels={"rack": "a"}), vip=True)
    await cluster.apply(cluster.named("w1"), config)
    assert (await until(labeled, "the label"))["spec"]["taints"] == taints


async def test_second_bootstrap_is_rejected_on_every_node(cluster: Lab) -> None:
    for name in CONTROL_PLANES:
        with pytest.raises(GRPCError, match="etcd data directory is not empty") as error:
            await cluster.call(cluster.named(name), "Bootstrap")
        assert error.value.status is Status.ALREADY_EXISTS
    assert len(cluster.events("etcd-bootstrap")) == 1


async def test_service_list_matches_the_node_role(cluster: Lab) -> None:
    response = await cluster.call(cluster.named("cp1"), "ServiceList")
    by_name = {service.id: (service.state, service.health.healthy) for service in response.messages[0].services}
    for name in ("apid", "containerd", "cri", "etcd", "kubelet", "machined", "trustd", "udevd"):
        assert by_name[name] == ("Running", True)
    worker = await cluster.call(cluster.named("w1"), "ServiceList")
    assert not {"etcd", "trustd"} & {service.id for service in worker.messages[0].services}


async def test_api_server_serves_on_every_control_plane_and_vip(cluster: Lab) -> None:
    for host in (*(cluster.named(name).hardware.address for name in CONTROL_PLANES), cluster.vip):
        assert (await kubernetes(cluster, host, "/readyz")).body == b"ok"
    nodes = (await kubernetes(cluster, cluster.vip, "/api/v1/nodes")).json()["items"]
    ready = {node["metadata"]["name"]: node["status"]["conditions"][0]["status"] for node in nodes}
    assert ready == dict.fromkeys([*CONTROL_PLANES, "w1"], "True")


async def test_api_server_rejects_unauthorized_clients(cluster: Lab) -> None:
    assert (await kubernetes(cluster, cluster.vip, "/version", None)).status == 401
    assert (await kubernetes(cluster, cluster.vip, "/api/v1/nodes", "nobodies")).status == 403
    assert (await kubernetes(cluster, cluster.vip, "/api/v1/limitranges")).status == 404


async def test_kubeconfig_is_an_archive_for_the_cluster_endpoint(cluster: Lab) -> None:
    data = b"".join(chunk.bytes for chunk in await cluster.stream(cluster.named("cp2"), "Kubeconfig"))
    tar = gzip.decompress(data)
    header, file = tarfile.TarInfo.frombuf(tar[:512], "utf-8", "strict"), tar[512:]
    assert (header.name, header.size) == ("kubeconfig", len(file)), "Talos sends no padding and no end blocks"
    assert f"https://{cluster.vip}:6443" in file.decode()
    with pytest.raises(GRPCError, match="kubeconfig is only available on control plane nodes"):
        await cluster.stream(cluster.named("w1"), "Kubeconfig")


async def test_health_check_streams_each_passing_step(cluster: Lab) -> None:
    request = HealthCheckRequest()
    request.wait_timeout.FromSeconds(60)
    progress = [message.message for message in await cluster.stream(cluster.named("cp1"), "HealthCheck", request)]
    assert progress[0].startswith("discovered nodes: [")
    assert progress[2] == "waiting for etcd to be healthy: OK"
    assert progress[-1] == "waiting for all k8s nodes to report schedulable: OK"


async def test_health_check_times_out_on_unreachable_node(cluster: Lab) -> None:
    cluster.faults.set("w1", "refuse")
    request = HealthCheckRequest()
    request.wait_timeout.FromMilliseconds(500)
    with pytest.raises(GRPCError) as error:
        await cluster.stream(cluster.named("cp1"), "HealthCheck", request)
    assert error.value.status is Status.DEADLINE_EXCEEDED
    cluster.faults.clear("w1")


async def test_etcd_snapshot_is_a_bbolt_database(cluster: Lab) -> None:
    data = b"".join(chunk.bytes for chunk in await cluster.stream(cluster.named("cp1"), "EtcdSnapshot"))
    assert len(data) > 16384
    assert data[16:20] == bytes.fromhex("edda0ced")  # bbolt's magic number, little endian


async def test_only_the_leader_forfeits_leadership(cluster: Lab) -> None:
    async def forfeit(*, leads: bool) -> tuple[str, str]:
        """Ask the leader or a follower to forfeit. Return that node and the new leader from its response."""
        status = (await cluster.call(cluster.named("cp1"), "EtcdStatus")).messages[0].member_status
        names = {member.id: name for name, member in (await members(cluster)).items()}
        name = next(name for member_id, name in names.items() if (member_id == status.leader) is leads)
        return name, (await cluster.call(cluster.named(name), "EtcdForfeitLeadership")).messages[0].member

    async def leader_names_successor() -> bool:
        leader, successor = await forfeit(leads=True)
        return successor in CONTROL_PLANES and successor != leader

    async def follower_names_none() -> bool:
        return (await forfeit(leads=False))[1] == ""

    # etcd may elect another leader between two calls.
    await until(leader_names_successor, "a new leader")
    await until(follower_names_none, "an empty response from a follower")


async def test_load_balanced_requests_succeed_during_rolling_reboot(cluster: Lab) -> None:
    """Talos stops the API server gracefully: it accepts no new connections and finishes in-flight requests."""
    authority = CertificateAuthority(cluster.secrets.k8s.crt.encode(), cluster.secrets.k8s.key.encode())
    context = client_context(authority.crt, authority.issue("tester", [CLIENT_AUTH], organization="system:masters"))
    context.check_hostname = False  # the load balancer's address is not in this cluster's certificates
    balancer = LoadBalancer([cluster.named(name).hardware.address for name in CONTROL_PLANES])
    front, results, done = f"{cluster.network}.6", list[str](), asyncio.Event()
    await balancer.listen(front, 6443)

    async def probe_until_done() -> None:
        while not done.is_set():
            try:
                results.append((await send_request(front, 6443, context, "/readyz")).body.decode())
            except (OSError, TimeoutError) as error:
                results.append(repr(error))

    async with asyncio.TaskGroup() as callers:
        for _ in range(4):
            callers.create_task(probe_until_done())
        for name in CONTROL_PLANES:
            machine, boots = cluster.named(name), len(cluster.events("boot", name))
            await cluster.call(machine, "Reboot")
            await healthy_again(cluster, machine, boots)
        done.set()
    balancer.close()
    assert set(results) == {"ok"}


async def test_vip_fails_over_when_its_holder_reboots(cluster: Lab) -> None:
    first = vip_holder(cluster)
    machine, boots = cluster.named(first), len(cluster.events("boot", first))
    await cluster.call(machine, "Reboot")
    await until(lambda: vip_holder(cluster) not in ("", first), "another holder")

    async def api_responds() -> bool:
        with contextlib.suppress(OSError, TimeoutError):
            return (await kubernetes(cluster, cluster.vip, "/readyz")).status == 200
        return False

    await until(api_responds, "the API server on the VIP")
    await healthy_again(cluster, machine, boots)
    assert sorted(await members(cluster)) == CONTROL_PLANES
    assert cluster.journal.violations() == []


async def test_removing_unknown_member_is_not_found(cluster: Lab) -> None:
    with pytest.raises(GRPCError) as error:
        await cluster.call(cluster.named("cp1"), "EtcdRemoveMemberByID", EtcdRemoveMemberByIDRequest(member_id=42))
    assert error.value.status is Status.NOT_FOUND


async def test_reset_control_plane_leaves_etcd_and_rejoins(cluster: Lab) -> None:
    machine = cluster.named("cp3")
    await cluster.call(machine, "Reset", ResetRequest(graceful=True, reboot=True))
    await until(lambda: machine.session and machine.session.stage == "maintenance", "maintenance")
    assert sorted(await members(cluster)) == ["cp1", "cp2"]
    boots, votes = len(cluster.events("boot", "cp3")), len(cluster.events("etcd-voting", "cp3"))
    await cluster.apply(machine, cluster.configuration("cp3", vip=True))
    await until(lambda: len(cluster.events("etcd-voting", "cp3")) > votes, "cp3 votes again")
    await healthy_again(cluster, machine, boots)
    assert sorted(await members(cluster)) == CONTROL_PLANES
    assert cluster.journal.violations() == []


async def test_losing_quorum_is_a_violation_and_cluster_recovers(cluster: Lab) -> None:
    boots = {name: len(cluster.events("boot", name)) for name in CONTROL_PLANES}
    for name in ("cp1", "cp2"):
        await cluster.named(name).power_off()
    assert {entry["invariant"] for entry in cluster.journal.violations()} == {
        "fewer voting etcd members up than a majority",
        "two control planes down at once",
    }
    with pytest.raises(GRPCError):
        await members(cluster, "cp3")
    for name in ("cp1", "cp2"):
        await cluster.named(name).power_on()
    for name in ("cp1", "cp2"):
        await healthy_again(cluster, cluster.named(name), boots[name])
    assert sorted(await members(cluster)) == CONTROL_PLANES
