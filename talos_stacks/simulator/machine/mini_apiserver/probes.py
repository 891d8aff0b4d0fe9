"""The only pods that the mini API server creates: those that probe Flannel's pod network."""

import json
import re

from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.http import Request, Response, failure
from talos_stacks.simulator.machine.wiring import can_tunnel

_PATH = re.compile(r"/api/v1/namespaces/kube-system/pods(?:/([^/:]+)(?::(\d+)/proxy/)?)?")
_NAME = "talos-stacks-probe"


def is_for_probes(session: BootContext, path: str, request: Request) -> bool:
    if session.settings.cni != "flannel" or not _PATH.fullmatch(path):
        return False
    return _NAME in request.path or (request.method == "POST" and _NAME.encode() in request.body)


def serve_probes(session: BootContext, path: str, request: Request) -> Response:
    """Answer a request for which `is_for_probes` holds."""
    pods = session.simulation.probe_pods[session.settings.cluster_key]
    name, port = next(_PATH.finditer(path)).groups()
    nodes = {peer.hostname: peer for peer in session.peers() if peer.kubelet.joined}
    if request.method == "POST":
        pod = json.loads(request.body)
        pods[pod["metadata"]["name"]] = pod
        # The lab has no pod addresses, so a pod has that of its node.
        node = nodes.get(pod["spec"]["nodeName"])
        pod["status"] = {"phase": "Pending", **({"podIP": node.address} if node else {})}
        return Response.of(pod, 201)
    if name is None:
        return Response.of({"kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": list(pods.values())})
    if name not in pods:
        return failure(404, f'pods "{name}" not found')
    if port is None:
        return Response.of(pods.pop(name) if request.method == "DELETE" else pods[name])
    settings, node = session.settings, nodes.get(pods[name]["spec"]["nodeName"])
    cni = section(section(settings.cluster.get("network")).get("cni"))
    flannel = settings.document("KubeFlannelCNIConfig") or section(cni.get("flannel"))
    is_reached = node and can_tunnel(session, node, flannel) and can_tunnel(node, session, flannel)
    target, reason = pods[name]["status"].get("podIP"), "connect: connection refused" if is_reached else "i/o timeout"
    return failure(503, f"error trying to reach service: dial tcp {target}:{port}: {reason}")
