"""Giving a living cluster other secrets: all machines each step, control planes first, and each is seen to work."""

from collections.abc import Collection, Sequence
from contextlib import AsyncExitStack
from functools import partial

from kubeapi import Client as KubernetesClient
from kubeapi import KubernetesError
from kubeapi.nodes import nodes
from machinery.pki import client_certificate
from machinery.secrets import KeyPair
from provider.authorities import Authorities
from provider.machine import Machine
from provider.reconfiguring import LIFETIME, Reconfiguring, credentials
from provider.refused import Refused
from provider.rotating_token import rotate_token
from provider.rotation import Place, Step, after
from talosapi import CredentialsError, NotReady, TalosError
from talosapi.conditions import ANSWERS, WORKER, Unmet, control_plane
from talosapi.kubernetes import Identity
from talosapi.waiting import Patience, Report, until_met, wait


async def rotate(
    authorities: Authorities,
    tokens: Sequence[str],
    planes: Sequence[Machine],
    workers: Sequence[Machine],
    timeout: float,
    report: Report,
    *,
    leaving: Collection[str] = (),
) -> None:
    """Bring all machines to the newest CAs and bootstrap token, from wherever an earlier run left them. Raises Refused.

    ``tokens`` are all that the cluster had, the new one last. A machine that waits for its first configuration is left
    out: that has the new secrets. So is one of those that are ``leaving`` the cluster, by name, if it does not answer.
    """
    patience = Patience(timeout=timeout, report=report)
    try:
        async with AsyncExitStack() as stack:
            machines = Reconfiguring(authorities.talos, leaving, patience)
            await machines.connect(stack)
            rotating = _Rotating(authorities, planes, workers, machines, patience)
            if len(authorities.talos) > 1:
                await rotating.run(Place.TALOS)
            if len(authorities.kubernetes) > 1:
                await rotating.run(Place.KUBERNETES)
            if len(tokens) > 1:
                await rotate_token(tokens, planes, workers, machines, patience)
    except (NotReady, TalosError, CredentialsError, KubernetesError) as error:
        raise Refused(str(error)) from None


class _Rotating:
    """Owns the way of the CAs."""

    def __init__(
        self,
        authorities: Authorities,
        planes: Sequence[Machine],
        workers: Sequence[Machine],
        machines: Reconfiguring,
        patience: Patience,
    ) -> None:
        self._authorities = authorities
        self._planes = planes
        self._workers = workers
        self._machines = machines
        self._patience = patience

    async def run(self, place: Place) -> None:
        """Take the steps one after the other; a step that is done everywhere changes nothing."""
        pairs = self._authorities.talos if place is Place.TALOS else self._authorities.kubernetes
        for plane in self._machines.running(self._planes):  # who is left out is known before any is waited for
            await self._machines.give(plane, lambda text: text, "")
        for step in Step:
            change, said = partial(after, step, place=place, pairs=pairs), step.value.format(place.name.title())
            for machine in self._machines.running((*self._planes, *self._workers)):
                changed = await self._machines.give(machine, change, said)
                if place is Place.KUBERNETES and (changed or machine in self._planes):
                    # One API server at a time, also behind one that a killed run has changed.
                    await self._healthy([] if machine in self._planes else [machine])
            await self._check(step, place, pairs[-1])

    async def _check(self, step: Step, place: Place, new: KeyPair) -> None:
        """See that clients of the new CA are let in everywhere, by servers of the new CA once it is in use."""
        if place is Place.TALOS:
            trusted = [pair.crt for pair in self._authorities.talos] if step is Step.ACCEPT else [new.crt]
            wanted = [(machine, [ANSWERS]) for machine in self._machines.running((*self._planes, *self._workers))]
            await wait(wanted, credentials(new, "\n".join(trusted)), patience=self._patience)
            return
        await self._healthy(self._workers)
        if step is not Step.ACCEPT:
            context = _administrator(new).context()
            for plane in self._machines.running(self._planes):
                async with KubernetesClient(self._machines.newest.kubernetes_url(plane), context) as api:
                    await until_met(plane, partial(self._nodes_speak, api), self._patience)

    async def _healthy(self, workers: Sequence[Machine]) -> None:
        """Wait until these workers and every control plane are."""
        current, planes = self._authorities.talos[-1], self._machines.running(self._planes)
        wanted = [(plane, control_plane([peer for peer in planes if peer is not plane])) for plane in planes]
        everyone = [*wanted, *((worker, WORKER) for worker in self._machines.running(workers))]
        await wait(everyone, credentials(current, current.crt), patience=self._patience)

    async def _nodes_speak(self, api: KubernetesClient) -> Unmet | None:
        """See that the API server lets the new CA's client in, and hears of every machine's kubelet."""
        there = {machine.address for machine in self._machines.running((*self._planes, *self._workers))}
        try:
            silent = [node.name for node in await nodes(api) if node.addresses & there and not node.heard]
        except KubernetesError as error:
            return Unmet(str(error), "the logs of kube-apiserver say why", "the Kubernetes API to have the new CA")
        return (
            Unmet(f"not heard of: {', '.join(silent)}", "`talosctl logs kubelet` says why", "Nodes") if silent else None
        )


def _administrator(authority: KeyPair) -> Identity:
    client = client_certificate(authority, "system:masters", "admin", LIFETIME)
    return Identity(*(pem.encode() for pem in (authority.crt, client.crt, client.key)))
