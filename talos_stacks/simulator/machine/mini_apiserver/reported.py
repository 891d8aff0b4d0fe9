"""Derive from the machines what they have reported to Kubernetes. During an etcd alarm, that stays as it was."""

from typing import Any

from talos_stacks.clients.talos.kubernetes_images import STATIC_PODS
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.pki import issued_by
from talos_stacks.simulator.machine.reports import Reports
from talos_stacks.simulator.machine.services.kubelet import Kubelet


def freeze(session: BootContext) -> None:
    """Keep the current reports of the machine's cluster, until `thaw`."""
    mirror_pods = {component.name: static_pods(session, component.name) for component in STATIC_PODS}
    reports = Reports(reporting_nodes(session), api_servers(session), mirror_pods)
    session.simulation.frozen[session.settings.cluster_key] = reports


def thaw(session: BootContext) -> None:
    """Follow the machines again."""
    session.simulation.frozen.pop(session.settings.cluster_key, None)


def reporting_nodes(session: BootContext, only: str = "") -> frozenset[str]:
    """Return the names of the Nodes whose kubelet is reporting. With ``only``, other Nodes may be left out."""
    if session.frozen:
        return session.frozen.reporting
    accepted = {peer.settings.accepted_kubernetes_cas for peer in session.control_planes()}
    return frozenset(
        peer.hostname
        for peer in session.peers()
        if peer.kubelet.joined
        and only in ("", peer.hostname)
        and not (isinstance(peer.kubelet, Kubelet) and peer.kubelet.is_overdue)
        and any(issued_by(peer.kubelet.certificate, cas) for cas in accepted)
    )


def api_servers(session: BootContext) -> list[str]:
    """Return the endpoints of the Service ``kubernetes``."""
    if session.frozen:
        return list(session.frozen.api_servers)
    return [peer.address for peer in session.control_planes() if peer.kubeapi and peer.kubeapi.running]


def static_pods(session: BootContext, app: str) -> list[dict[str, Any]]:
    """Return the mirror pods of a control plane component, one for each node that has started it."""
    if session.frozen:
        return list(session.frozen.mirror_pods[app])
    pods = []
    for peer in session.control_planes():
        if peer.kubeapi and peer.kubelet.joined and (container := peer.kubeapi.containers.get(app)):
            pod = container.pod.manifest
            pod["metadata"] |= {"name": f"{app}-{peer.hostname}", "namespace": "kube-system"}
            pod["spec"]["nodeName"] = peer.hostname
            pods.append(pod | {"status": container.pod_status | {"hostIP": peer.address}})
    return pods
