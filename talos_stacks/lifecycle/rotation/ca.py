"""Rotate the CAs and the bootstrap token of a running cluster, one step at a time and behind health gates."""

import ssl
from collections.abc import Collection, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from functools import partial

from talos_stacks.clients.kubernetes import Client as KubernetesClient
from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.kubernetes.nodes import last_heartbeat, node_at
from talos_stacks.clients.talos import CredentialsError, NotReady, TalosError
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.health.conditions import API_RESPONDS, Unmet
from talos_stacks.health.polling import Report, WaitOptions, poll_until, wait
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.restart_gate import RollingRestart
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rotation.apply import LIFETIME, Change, ConfigUpdater, credentials
from talos_stacks.lifecycle.rotation.generate import CaHistory
from talos_stacks.lifecycle.rotation.steps import CaKind, RotationStep, apply_step
from talos_stacks.lifecycle.rotation.token import rotate_token
from talos_stacks.machinery.pki import client_certificate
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
) -> None:
    """Roll the newest CAs and bootstrap token out to all nodes, or resume doing so. Raises OperationError.

    ``tokens`` has every token the cluster has had, the new one last. Nodes in maintenance mode are skipped, because
    their first config has the new secrets. Nodes named in ``leaving`` are skipped if they are unreachable.
    """
    wait_options = WaitOptions(timeout=timeout, report=report)
    try:
        async with AsyncExitStack() as stack:
            machines = ConfigUpdater(authorities.talos, leaving, wait_options)
            await machines.connect(stack)
            rotation = _CaRotation(authorities, control_planes, workers, machines, wait_options)
            if len(authorities.talos) > 1:
                await rotation.rotate_talos_ca()
            if len(authorities.kubernetes) > 1:
                await rotation.rotate_kubernetes_ca()
            if len(tokens) > 1:
                await rotate_token(tokens, control_planes, workers, machines, wait_options)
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
        """
        pairs = self.authorities.kubernetes
        restart = RollingRestart(self.control_planes, self.workers, self.machines, self.wait_options)
        for step in (RotationStep.ACCEPT, RotationStep.ISSUE):
            await restart.change_all(*_change(step, CaKind.KUBERNETES, pairs))
        drop, context = _change(RotationStep.DROP, CaKind.KUBERNETES, pairs), _administrator(pairs[-1]).context()
        control_planes = self.machines.running(self.control_planes)
        for worker in self.machines.running(self.workers):
            await restart.change_worker(worker, *drop)
            for control_plane in control_planes[-1:]:
                await self._wait_for_heartbeat(worker, control_plane, context)
        await restart.change_control_planes(*drop)
        for machine in control_planes:
            await self._wait_for_heartbeat(machine, machine, context)

    def _running(self) -> list[NodeRef]:
        return self.machines.running((*self.control_planes, *self.workers))

    async def _wait_for_heartbeat(self, machine: NodeRef, control_plane: NodeRef, context: ssl.SSLContext) -> None:
        """Wait until the kubelet that runs now has renewed its Lease, read with a client certificate of the new CA."""
        client_pool = self.machines.newest
        hint = f"`talosctl -n {machine.address} logs kubelet` shows why; run `up` again to resume"
        waiting_for = "a heartbeat of its kubelet with a certificate of the new CA"

        async def poll() -> Unmet | None:
            try:
                kubelet = (await (await client_pool.client(machine)).services()).get("kubelet")
                node = await node_at(api, machine.address, machine.name)
                if node is None or (kubelet and await last_heartbeat(api, node.name) > kubelet.started):
                    return None
            except (KubernetesError, TalosError) as error:
                return Unmet(str(error), hint, waiting_for)
            return Unmet("the kubelet has not renewed its Lease since it restarted", hint, waiting_for)

        if machine in self._running():
            async with KubernetesClient(client_pool.kubernetes_url(control_plane), context) as api:
                await poll_until(machine, poll, self.wait_options)


def _change(step: RotationStep, ca_kind: CaKind, pairs: Sequence[KeyPair]) -> tuple[Change, str]:
    """Return a step's change to the machine config, and its progress message."""
    return partial(apply_step, step, kind=ca_kind, pairs=pairs), step.value.format(ca_kind.name.title())


def _administrator(authority: KeyPair) -> Identity:
    client = client_certificate(authority, "system:masters", "admin", LIFETIME)
    return Identity(*(pem.encode() for pem in (authority.crt, client.crt, client.key)))
