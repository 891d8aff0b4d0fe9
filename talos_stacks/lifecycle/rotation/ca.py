"""Rotate the CAs and the bootstrap token of a running cluster, one step at a time and behind health gates."""

from collections.abc import Collection, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from functools import partial

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import CredentialsError, NotReady, TalosError
from talos_stacks.core.errors import OperationError
from talos_stacks.core.machine_identity import Roster
from talos_stacks.lifecycle.health.conditions import API_RESPONDS
from talos_stacks.lifecycle.health.polling import Report, WaitOptions, wait
from talos_stacks.lifecycle.health.workload.spec import DEFAULT_WORKLOAD_CHECK, WorkloadCheck
from talos_stacks.lifecycle.node.restart_gate import RollingRestart
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rotation.apply import Change, ConfigUpdater, credentials
from talos_stacks.lifecycle.rotation.generate import CaHistory
from talos_stacks.lifecycle.rotation.pod_restart import PodRestart
from talos_stacks.lifecycle.rotation.steps import CaKind, RotationStep, apply_step
from talos_stacks.lifecycle.rotation.token import rotate_token
from talos_stacks.machinery.secrets import KeyPair


async def rotate(
    authorities: CaHistory,
    tokens: Sequence[str],
    control_planes: Sequence[NodeRef],
    workers: Sequence[NodeRef],
    timeout: float,
    report: Report,
    *,
    leaving: Collection[str] = (),
    roster: Roster | None = None,
    check: WorkloadCheck = DEFAULT_WORKLOAD_CHECK,
) -> None:
    """Roll the newest CAs and bootstrap token out to all nodes, or resume doing so. Raises OperationError.

    ``tokens`` has every token the cluster has had, the new one last. Nodes in maintenance mode are skipped, because
    their first config has the new secrets. Nodes named in ``leaving`` are skipped if they are unreachable.
    """
    wait_options = WaitOptions(timeout=timeout, report=report)
    try:
        async with AsyncExitStack() as stack:
            machines = ConfigUpdater(authorities.talos, leaving, wait_options, roster)
            await machines.connect(stack)
            rotation = _CaRotation(authorities, control_planes, workers, machines, wait_options, check)
            # After a lost state was rebuilt, a history repeats the current secret.
            if len(set(authorities.talos)) > 1:
                await rotation.rotate_talos_ca()
            if len(set(authorities.kubernetes)) > 1:
                await rotation.rotate_kubernetes_ca()
            if len(set(tokens)) > 1:
                await rotate_token(tokens, control_planes, workers, machines, wait_options, check)
    except (NotReady, TalosError, CredentialsError, KubernetesError) as error:
        raise OperationError(str(error)) from None


@dataclass(frozen=True, repr=False)
class _CaRotation:
    """The rotation of a cluster's CAs."""

    authorities: CaHistory
    control_planes: Sequence[NodeRef]
    workers: Sequence[NodeRef]
    machines: ConfigUpdater
    wait_options: WaitOptions
    check: WorkloadCheck

    async def rotate_talos_ca(self) -> None:
        """Run the three steps. After each, every node must accept clients of the new CA."""
        pairs = self.authorities.talos
        for step in RotationStep:
            for machine in self._running():
                await self.machines.apply_change(machine, *_change(step, CaKind.TALOS, pairs))
            trusted = "\n".join(pair.crt for pair in pairs) if step is RotationStep.ACCEPT else pairs[-1].crt
            checks = [(machine, [API_RESPONDS]) for machine in self._running()]
            await wait(checks, credentials(pairs[-1], trusted), wait_options=self.wait_options)

    async def rotate_kubernetes_ca(self) -> None:
        """Run the three steps. Workers drop the old CA before the control planes do.

        A kubelet keeps its client certificate as long as its own machine accepts the CA that signed it. An API server
        that dropped the old CA first would reject every kubelet that has not dropped it yet.

        A pod that has loaded only the old CA loses the API once the control planes have the new one. So the pods
        restart right then, and no node's step waits for its workloads.
        """
        pairs = self.authorities.kubernetes
        restart = RollingRestart(
            self.control_planes, self.workers, self.machines, self.wait_options, WorkloadCheck(is_enabled=False)
        )
        accept, issue, drop = (_change(step, CaKind.KUBERNETES, pairs) for step in RotationStep)
        await restart.change_all(*accept)
        await restart.change_control_planes(*issue)
        await self._restart_pods(drop[0])
        for worker in self.machines.running(self.workers):
            await restart.change_worker(worker, *issue)
        for worker in self.machines.running(self.workers):
            await restart.change_worker(worker, *drop)
        await restart.change_control_planes(*drop)

    async def _restart_pods(self, drop: Change) -> None:
        """The rotation of another secret also comes here, long after the last control plane has dropped the old CA."""
        control_planes = self.machines.running(self.control_planes)
        if control_planes and await self.machines.needs_change(control_planes[-1], drop):
            ca = self.authorities.kubernetes[-1].crt
            async with self.wait_options.client_pool(self.machines.newest_credentials) as client_pool:
                await PodRestart(ca, control_planes, client_pool, self.wait_options, self.check).run()

    def _running(self) -> list[NodeRef]:
        return self.machines.running((*self.control_planes, *self.workers))


def _change(step: RotationStep, ca_kind: CaKind, pairs: Sequence[KeyPair]) -> tuple[Change, str]:
    """Return a step's change to the machine config, and its progress message."""
    return partial(apply_step, step, kind=ca_kind, pairs=pairs), step.value.format(ca_kind.name.title())
