"""Let the nodes that have lost their machines rejoin before any other node takes a step.

Until then, etcd lacks a vote and the workload lacks replicas, so the gates of the other nodes would wait for them.
"""

import contextlib
from collections.abc import Collection

import pulumi

from talos_stacks.clients.talos import NotReady
from talos_stacks.core.concurrency import Once
from talos_stacks.engine.invocation import is_partial_update
from talos_stacks.machinery.releases.versions import image_version
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.report import ProgramReport
from talos_stacks.topology import Node, Topology

from ..changes.rebuilds import missing_voters
from .hooks import Rollout
from .registry import wait_for_steps


class RebuildOrder:
    """The waits that put rebuilds first. Without a rebuild or a joining control plane, none of them waits."""

    def __init__(
        self,
        topology: Topology,
        rollout: Rollout,
        state: DeployedState,
        replaced: Collection[str],
        rebuilt: Collection[str],
    ) -> None:
        """``replaced`` names the nodes that the update removes and joins again, and ``rebuilt`` those that are gone."""
        self._topology = topology
        self._rollout = rollout
        self._state = state
        self._rebuilt: list[Node] = []
        self._before_kubernetes: list[Node] = []
        joining: Collection[str] = {*replaced, *missing_voters(topology, state)}
        if not state.is_bootstrapped or not (joining or rebuilt) or is_partial_update(pulumi.get_stack()):
            joining = rebuilt = ()  # A partial update must keep the order of the dependencies in the state.
        for node in topology.nodes:
            if node.name in rebuilt and (node.is_controlplane or self._can_serve_new_workers(rebuilt)):
                self._rebuilt.append(node)
            if node in self._rebuilt or (node.is_controlplane and node.name in joining):
                self._before_kubernetes.append(node)
        self._first = Once(self._find_first)

    @property
    def has_rebuilds(self) -> bool:
        """Whether any node may go first."""
        return bool(self._rebuilt)

    def report(self) -> ProgramReport:
        """Return this order for the plan that a command shows."""
        return ProgramReport(
            rejoining_first=[node.name for node in self._rebuilt],
            joining_before_upgrades=[node.name for node in self._before_kubernetes],
        )

    def is_independent_of_kubernetes(self, node: Node) -> bool:
        """Return whether a node joins with the new Kubernetes version, without waiting for the upgrade.

        The upgrade follows the reboots of all control planes, and those need the votes of the joining ones.
        """
        return node in self._before_kubernetes

    async def goes_first(self, node: Node) -> bool:
        """Return whether a node waits for no step of a node that stays."""
        return node in await self._first()

    async def wait_for_rebuilds(self, node: Node) -> None:
        """Hold back the first step of a node until the nodes that go first have joined."""
        first = await self._first()
        if node not in first:
            await wait_for_steps(self._rollout.registry.applies[other.name] for other in first)

    async def wait_before_config(self, node: Node) -> None:
        """Hold back a node's config until the dead members have left etcd, and a worker's until they have rejoined.

        A joining node's gate waits for the health of all that are members when it starts, which a dead one never has.
        """
        registry = self._rollout.registry
        control_planes = [other.name for other in self._rebuilt if other.is_controlplane]
        if not node.is_controlplane and await self.goes_first(node):
            await wait_for_steps(registry.applies[name] for name in control_planes)
        elif node.is_controlplane and node.name not in self._state.configured - set(control_planes):
            await wait_for_steps(registry.memberships[name] for name in control_planes)

    async def wait_before_kubernetes(self) -> None:
        """Wait until the nodes that precede a Kubernetes upgrade are ready. Its preflight checks that only once."""
        for node in self._before_kubernetes:
            if not node.is_controlplane and not await self.goes_first(node):
                continue
            has_joined = await self._rollout.registry.applies[node.name].id.future()  # A failed step leaves no ID.
            if has_joined:
                with contextlib.suppress(NotReady):  # The preflight reports it.
                    await self._rollout.probe.wait_until_ready(node)

    def _can_serve_new_workers(self, rebuilt: Collection[str]) -> bool:
        """Return False if the control planes must first get the worker's endpoint or its Kubernetes minor version."""
        desired = self._topology.versions.kubernetes.contract
        for name, applied in self._state.nodes.items():
            if not applied.is_controlplane or name in rebuilt:
                continue
            running = image_version(self._state.kubernetes_images_of(name).get("kube-apiserver", ""))
            if running and running.contract < desired:
                return False
            if applied.configuration.endpoint != self._topology.endpoint.url:
                return False
        return True

    async def _find_first(self) -> list[Node]:
        """No node can join while another control plane is unhealthy. If this update repairs it, that comes first."""
        if not self._rebuilt:
            return []
        others = [
            node
            for node in self._topology.controlplanes
            if node.name in self._state.configured and not node.hold and node not in self._rebuilt
        ]
        return [] if await self._rollout.probe.find_unhealthy(others) else self._rebuilt
