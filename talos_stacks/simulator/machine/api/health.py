"""The HealthCheck RPC: a control plane node runs the cluster checks in order, until all pass or time runs out."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen.cluster_pb2 import HealthCheckProgress
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.api.lifecycle import require_control_plane
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.etcd_client import EtcdError
from talos_stacks.simulator.machine.views import MachineView

_POLL = 0.2  # real seconds between two attempts of a check
_SKIP = "SKIP"


class _Cluster:
    """The machines under test and the checks. A check returns a description of the problem, or an empty string."""

    def __init__(self, session: BootSession, control_planes: list[MachineView], workers: list[MachineView]) -> None:
        self.session = session
        self.control_planes = control_planes
        self.machines = [*control_planes, *workers]

    async def etcd_healthy(self) -> str:
        failing = [
            machine for machine in self.control_planes if not (_is_running(machine) and _is_etcd_healthy(machine))
        ]
        return _describe_problem(failing, "service is not healthy: etcd")

    async def etcd_consistent(self) -> str:
        member_lists = set()
        for machine in self.control_planes:
            etcd = machine.session.etcd if machine.session else None
            if etcd is None:
                return _describe_problem([machine], "etcd does not run")
            member_lists.add(tuple(sorted(member.name for member in await etcd.local().members())))
        return "" if len(member_lists) == 1 else "etcd member lists differ between nodes"

    async def etcd_members(self) -> str:
        etcd = self.session.etcd
        names = {machine.session.hostname for machine in self.control_planes if machine.session}
        unknown = [m.name for m in await etcd.cluster().members() if m.name not in names] if etcd else []
        return f"etcd members are not control plane nodes: {', '.join(unknown)}" if unknown else ""

    async def apid(self) -> str:
        failing = [machine for machine in self.machines if not _is_running(machine) or machine.fault("refuse")]
        return _describe_problem(failing, "the machine API does not answer")

    async def always_passes(self) -> str:
        return ""

    async def kubelet(self) -> str:
        failing = [machine for machine in self.machines if not (machine.session and machine.session.kubelet.running)]
        return _describe_problem(failing, "service is not healthy: kubelet")

    async def reported(self) -> str:
        kubeapi = self.session.kubeapi
        registered = {node["metadata"]["name"] for node in await kubeapi.list_nodes()} if kubeapi else set()
        failing = [
            machine for machine in self.machines if machine.session and machine.session.hostname not in registered
        ]
        return _describe_problem(failing, "the node has not reported")

    async def api_servers(self) -> str:
        failing = [
            m for m in self.control_planes if not (m.session and m.session.kubeapi and m.session.kubeapi.running)
        ]
        return _describe_problem(failing, "kube-apiserver is not ready")

    async def nodes_ready(self) -> str:
        if self.session.settings.cni == "none":
            return _SKIP
        failing = [machine for machine in self.machines if not (machine.session and machine.session.kubelet.joined)]
        return _describe_problem(failing, "the node is not ready")

    async def skipped(self) -> str:
        return _SKIP

    def checks(self) -> tuple[tuple[str, Callable[[], Awaitable[str]]], ...]:
        """Return Talos's checks in Talos's order. Checks of things that are not simulated pass or are skipped."""
        return (
            ("etcd to be healthy", self.etcd_healthy),
            ("etcd members to be consistent across nodes", self.etcd_consistent),
            ("etcd members to be control plane nodes", self.etcd_members),
            ("apid to be ready", self.apid),
            ("all nodes memory sizes", self.always_passes),
            ("all nodes disk sizes", self.always_passes),
            ("no diagnostics", self.always_passes),
            ("kubelet to be healthy", self.kubelet),
            ("all nodes to finish boot sequence", self.apid),
            ("all k8s nodes to report", self.reported),
            ("all control plane static pods to be running", self.api_servers),
            ("all control plane components to be ready", self.api_servers),
            ("all k8s nodes to report ready", self.nodes_ready),
            ("kube-proxy to report ready", self.skipped),
            ("coredns to report ready", self.skipped),
            ("all k8s nodes to report schedulable", self.always_passes),
        )


async def health_check(call: Call) -> AsyncIterator[HealthCheckProgress]:
    """Stream the progress of each check. Fails with DEADLINE_EXCEEDED after the requested timeout, in real time."""
    require_control_plane(call, "cluster health check")
    cluster = _cluster(call)
    addresses = ", ".join(f'"{machine.hardware.address}"' for machine in cluster.machines)
    yield HealthCheckProgress(message=f"discovered nodes: [{addresses}]")
    deadline = asyncio.get_running_loop().time() + (call.request.wait_timeout.ToTimedelta().total_seconds() or 1200.0)
    for name, check in cluster.checks():
        reported = ""
        yield HealthCheckProgress(message=f"waiting for {name}: ...")
        while problem := await _run_check(check):
            if problem == _SKIP:
                break
            if problem != reported:
                reported = problem
                yield HealthCheckProgress(message=f"waiting for {name}: {problem}")
            if asyncio.get_running_loop().time() > deadline:
                raise GRPCError(Status.DEADLINE_EXCEEDED, "context deadline exceeded")
            await asyncio.sleep(_POLL)
        yield HealthCheckProgress(message=f"waiting for {name}: {problem or 'OK'}")


async def _run_check(check: Callable[[], Awaitable[str]]) -> str:
    try:
        return await check()
    except EtcdError as error:
        return str(error)


def _cluster(call: Call) -> _Cluster:
    simulation, info = call.session.simulation, call.request.cluster_info
    if info.control_plane_nodes or info.worker_nodes:
        groups = [[_machine_at(call, ip) for ip in ips] for ips in (info.control_plane_nodes, info.worker_nodes)]
        return _Cluster(call.session, *groups)
    members = [m for m in simulation.machines.values() if m.cluster == call.session.settings.cluster_key]
    control_planes = [machine for machine in members if machine.role == "controlplane"]
    return _Cluster(call.session, control_planes, [machine for machine in members if machine.role != "controlplane"])


def _machine_at(call: Call, ip: str) -> MachineView:
    machine = call.session.simulation.find(ip)
    if machine is None:
        raise GRPCError(Status.UNKNOWN, f"no machine answers at {ip}")
    return machine


def _is_running(machine: MachineView) -> bool:
    return machine.session is not None and machine.session.running


def _is_etcd_healthy(machine: MachineView) -> bool:
    session = machine.session
    return session is not None and session.etcd is not None and session.etcd.healthy


def _describe_problem(machines: list[MachineView], problem: str) -> str:
    return f"{', '.join(machine.hardware.address for machine in machines)}: {problem}" if machines else ""


HANDLERS: Mapping[str, RpcHandler] = {"/cluster.ClusterService/HealthCheck": health_check}
