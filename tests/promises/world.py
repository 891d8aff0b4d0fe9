"""Run the updates of a scenario on the cluster in memory.

The runner, the scheduler, the workload check and the drain are the real ones. The other gates pass at once, and this
module plays Pulumi and makes each change itself, so that an example takes a fraction of a second.
"""

import asyncio
from functools import cache

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, operation_context
from talos_stacks.lifecycle.node.spec import NodeTask, PriorState
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.runner import NodeRunner
from talos_stacks.lifecycle.rollout.scheduler import NodeChange, RolloutScheduler, RolloutStopped
from talos_stacks.lifecycle.rollout.steps import StepKind
from talos_stacks.lifecycle.rollout.unhealthy_first import HealthSurvey
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.promises.scenario import BOOT_SECONDS, TIMEOUT, Effect, Kind

_STEPS = {Kind.UPGRADE: StepKind.UPGRADE, Kind.LIVE_CONFIG: StepKind.CONFIG, Kind.REBOOT: None}


class World:
    """``changed`` has the time at which each node got the change, and ``changing`` the nodes between their gates."""

    def __init__(self, memory, scenario):
        self.memory = memory.populate(1, scenario.workers)
        self.scenario = scenario
        self.fault = scenario.fault
        self.changed = {}
        self.changing = set()
        self.controllers = {}
        memory.max_calls = 50_000
        memory.kubernetes.pods.clear()
        workloads = memory.workloads
        workloads.uses_control_planes = scenario.uses_control_plane
        self._label_nodes()
        for workload in scenario.workloads:
            selector = {} if workload.kind == "DaemonSet" else {workload.name: "yes"}
            controller = workloads.add(
                workload.name,
                workload.kind,
                workload.replicas,
                one_per_node=workload.one_per_node,
                nodeSelector=selector,
            )
            controller["spec"]["minReadySeconds"] = workload.min_ready_seconds
            self.controllers[workload.name] = controller
        memory.clock.advance(10)
        workloads.start_seconds = scenario.start_seconds
        workloads.crashes = self._crashes

    def fix(self):
        self.fault = None
        self._label_nodes()

    async def update(self, names, observe, *, is_revert=False):
        """Change the nodes, and return the first error. ``observe(name)`` is called as each node's change begins."""
        topology = _topology(self.scenario.workers, self.scenario.at_once)
        wait_options = self.memory.wait_options(timeout=TIMEOUT)
        probe = _HealthyNodes(topology, (), self._credentials, wait_options)
        scheduler = RolloutScheduler(topology, probe, HealthSurvey(probe, topology.nodes))
        gates = {"probe": probe, "scheduler": scheduler, "effects": _PASSING, "config_gates": _PASSING}
        runner = NodeRunner(topology, topology.controlplanes, self._credentials, wait_options, **gates)
        is_live = self.scenario.kind is Kind.LIVE_CONFIG

        async def act(operation):
            name = operation.node.name
            observe(name)
            self.changing.add(name)
            if not is_live:
                await self._drain(name)
                operation.prior, operation.may_be_cordoned = PriorState(was_serving=True), True
                self.memory[name].power_off()
                await asyncio.sleep(BOOT_SECONDS)
                self.memory[name].boot()
            self._set_changed(name, not is_revert)

        async def change(node):
            step = _STEPS[self.scenario.kind]
            operation = NodeOperation(node, step, act, config="new" if is_live else "", is_live=is_live)
            operation.change = NodeChange(nodes=names)
            try:
                await runner.run(operation)
            finally:
                self.changing.discard(node.name)

        for group in (topology.controlplanes, topology.workers):
            changes = (change(node) for node in group if node.name in names)
            for result in await asyncio.gather(*changes, return_exceptions=True):
                if isinstance(result, NotReady | OperationError):
                    return str(result)
                if result and not isinstance(result, RolloutStopped):
                    raise result
        try:
            await (await probe.recovery()).finish(self.memory.machines, self.memory.machines)
        except NotReady as error:
            return str(error)
        return ""

    async def _credentials(self):
        return self.memory.credentials

    async def _drain(self, name):
        async with operation_context(TIMEOUT, self.memory.credentials, self.memory.report) as context:
            node = MachineNode(self.memory.task(NodeTask, name), *context)
            async with node.uncordon_on_error():
                await node.drain()

    def _set_changed(self, name, is_changed):
        self.changed.pop(name, None)
        if is_changed:
            self.changed[name] = self.memory.clock.now
        self._label_nodes()

    def _is_hit(self, workload, node):
        return self.fault and workload in self.fault.workloads and node in self.fault.nodes and node in self.changed

    def _label_nodes(self):
        is_unfit = self.fault and self.fault.effect is Effect.UNSCHEDULABLE
        for node in self.memory.machines:
            names = [item.name for item in self.scenario.workloads if not (is_unfit and self._is_hit(item.name, node))]
            self.memory.workloads.label(node, **dict.fromkeys(names, "yes"))

    def _crashes(self, pod, started):
        node = pod["spec"]["nodeName"]
        if not self._is_hit(pod["metadata"]["labels"]["app"], node) or self.fault.effect is Effect.UNSCHEDULABLE:
            return False
        if self.fault.effect is Effect.NEW_PODS_CRASH and started < self.changed[node]:
            return False
        return self.memory.clock.now >= max(started, self.changed[node]) + self.fault.delay


class _Passing:
    """Stands for each gate that has nothing to do with workloads."""

    def __getattr__(self, _):
        return self._pass

    async def _pass(self, *_, **__):
        return frozenset()

    def changed_settings(self, *_):
        return frozenset(["machine.sysctls"])


_PASSING = _Passing()


class _HealthyNodes(HealthProbe):
    find_unhealthy = wait_for_control_planes = wait_for_workers = wait_until_healthy = wait_for_response = _PASSING.any

    async def leases(self):
        return _PASSING


@cache
def _topology(workers, at_once):
    small = small_cluster("proxmox")
    roles = {"cp1": "controlplane"} | {f"w{number + 1}": "worker" for number in range(workers)}
    nodes = [
        small["nodes"][0] | {"name": name, "role": role, "address": f"192.0.2.{number}", "vmId": 100 + number}
        for number, (name, role) in enumerate(roles.items(), 1)
    ]
    network = {"nodes": "192.0.2.0/24", "gateway": "192.0.2.254"}
    return load(small | {"network": network, "nodes": nodes, "rollout": {"workersAtOnce": at_once}})
