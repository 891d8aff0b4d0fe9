"""A clean preflight before the first machine of a kubeadm cluster gives way: the living cluster is asked."""

import contextlib
from collections.abc import AsyncIterator, Sequence
from datetime import UTC, datetime

import pulumi

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.kubeadm import read
from talos_stacks.clients.talos import Credentials, https
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.findings import FindingsError, Place
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.migration.kubeadm.objects import Object, from_api, shown
from talos_stacks.migration.kubeadm.preflight import LISTS, Plan, Report, Severity, preflight
from talos_stacks.migration.kubeadm.preflight_inputs import evidence
from talos_stacks.migration.kubeadm.static_pods import static_pods
from talos_stacks.topology import Topology

from ..plan import PROJECT, refuse

NOTE = "talos-stacks.dev/preflight"
"""Says on the namespace kube-system since when the cluster was clean: the machines that go later make it another."""
_CLUSTER = "/api/v1/namespaces/kube-system"
_WAIVERS = Place(path=("kubeadm", "waivers"))


@contextlib.asynccontextmanager
async def passed(
    topology: Topology, planes: Sequence[Machine], credentials: Credentials, patience: Patience
) -> AsyncIterator[None]:
    """Let a block run when nothing stands in the way of the first machine, and note it behind the block.

    What was noted is not asked again. Raises ``pulumi.RunError`` with everything that was found, NotReady and
    KubernetesError.
    """
    async with patience.fleet(credentials) as fleet:
        client = await ready_api(fleet, planes, planes[-1], patience)
        if NOTE in ((await client.get(_CLUSTER))["metadata"].get("annotations") or {}):
            yield
            return
        _judge(await _report(topology, client, credentials.access.token))
        yield
        await client.merge(_CLUSTER, {"metadata": {"annotations": {NOTE: f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}}})


async def _report(topology: Topology, client: Client, token: str) -> Report:
    plan, accepted = Plan.of(topology, datetime.now(UTC), token), topology.kubeadm.waived if topology.kubeadm else {}
    try:
        return preflight([*await _living(client), *evidence(topology, PROJECT)], plan, accepted, _WAIVERS)
    except FindingsError as error:
        raise refuse(error.lines) from None


async def _living(client: Client) -> list[Object]:
    objects = [*from_api(await read(client, LISTS, pulumi.log.warn))]
    certificates = await https.certificates(pod.address for pod in static_pods(objects))
    return [*objects, *(shown(*each) for each in certificates.items())]


def _judge(report: Report) -> None:
    for each in report.of(Severity.WARNING):
        pulumi.log.warn(str(each))
    for waived in report.waived:
        pulumi.log.info(str(waived))
    if not report.is_clean:
        raise refuse(str(each) for severity in (Severity.STOP, Severity.UNKNOWN) for each in report.of(severity))
