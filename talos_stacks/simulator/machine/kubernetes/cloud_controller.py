"""A simulated cloud controller manager. It runs on its pod's node, with the pod's service account.

Scaleway's also gets its arguments and Secrets checked. Any other is taken to find every machine.
"""

import base64
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any

from talos_stacks.clients.kubernetes.addons import is_cloud_controller
from talos_stacks.clients.kubernetes.nodes import UNINITIALIZED
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.http import Response, send_request
from talos_stacks.simulator.machine.kubernetes.host import TalosHost
from talos_stacks.simulator.machine.pki import client_context

_SCALEWAY_IMAGE = "scaleway/scaleway-cloud-controller-manager:"
_UUID = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_REQUIRED_VARIABLES = {
    "SCW_ACCESS_KEY": r"SCW[A-Z0-9]{17}",
    "SCW_SECRET_KEY": _UUID,
    "SCW_DEFAULT_REGION": r"[a-z]{2}-[a-z]{3}",
}
_KUBE_PRISM = ("localhost", "7445")
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
type KubeletRequest = Callable[..., Awaitable[Response | None]]
"""Sends a request to an API server with the kubelet's credentials: path, method, body."""


class ControllerError(Exception):
    """An error that the real controller would exit with or log repeatedly."""


class CloudController:
    """Initializes Nodes with its service account token, and records each new error in the journal."""

    def __init__(self, session: BootContext, host: TalosHost) -> None:
        self._session, self._host = session, host
        self._pod = self._token = self._last_error = ""

    async def reconcile(self, pods: Sequence[Mapping[str, Any]], kubelet: KubeletRequest, *, network: bool) -> None:
        """Initialize new Nodes from their Instances, if the controller's pod is among ``pods`` and is running.

        ``network`` is whether the node has a pod network, which is needed to reach Services.
        """
        pod = next(filter(_is_running_controller, pods), None)
        if pod is None:
            return
        failure = ""
        try:
            await self._run(pod, kubelet, network)
        except ControllerError as error:
            self._pod, failure = "", str(error)
        if failure and failure != self._last_error:
            self._session.record(JournalEvent.CLOUD_CONTROLLER_FAILED, why=failure)
        self._last_error = failure

    async def _run(self, pod: Mapping[str, Any], kubelet: KubeletRequest, network: bool) -> None:
        is_scaleway = pod["spec"]["containers"][0]["image"].startswith(_SCALEWAY_IMAGE)
        if self._pod != pod["metadata"]["uid"]:
            if is_scaleway:
                self._check(pod, await _environment(pod, kubelet), network)
            self._token = await _token(pod, kubelet)
            await self._request(_LEASES, "POST", {"metadata": {"name": "cloud-controller-manager"}}, tolerated=409)
            self._pod = pod["metadata"]["uid"]
        nodes = [node for node in (await self._request("/api/v1/nodes"))["items"] if _is_uninitialized(node)]
        unknown = []
        for node in nodes:
            name = node["metadata"]["name"]
            provider_id = self._instance_id(name) if is_scaleway else f"simulated://{name}"
            if provider_id:
                await self._initialize(node, provider_id)
            else:
                unknown.append(name)
        if unknown:
            raise ControllerError(f"no Instance is called {', '.join(unknown)}")

    def _check(self, pod: Mapping[str, Any], environment: Mapping[str, str], network: bool) -> None:
        """Fail if the real controller would reject its settings or could not reach an API server."""
        if "--cloud-provider=scaleway" not in pod["spec"]["containers"][0].get("args", ()):
            raise ControllerError("no cloud provider specified")
        for name, pattern in _REQUIRED_VARIABLES.items():
            if not re.fullmatch(pattern, environment.get(name, "")):
                raise ControllerError(f"{name} is missing or malformed")
        if (environment.get("KUBERNETES_SERVICE_HOST"), environment.get("KUBERNETES_SERVICE_PORT")) == _KUBE_PRISM:
            network = self._session.settings.kube_prism and pod["spec"].get("hostNetwork", False)
        if not network:
            raise ControllerError("no API server is reached from where it runs")

    def _instance_id(self, name: str) -> str:
        """Return the provider ID of the Scaleway Instance with this name, or "" if there is none."""
        for machine in self._session.simulation.machines.values():
            hardware = machine.hardware
            if hardware.zone and hardware.name == name:
                return f"scaleway://instance/{hardware.zone}/{hardware.uuid}"
        return ""

    async def _initialize(self, node: Mapping[str, Any], provider_id: str) -> None:
        taints = [taint for taint in node["spec"]["taints"] if taint["key"] != UNINITIALIZED]
        # The resource version keeps this patch from undoing a concurrent change.
        precondition = {"resourceVersion": node["metadata"]["resourceVersion"]}
        patch = {"metadata": precondition, "spec": {"providerID": provider_id, "taints": taints}}
        await self._request(f"/api/v1/nodes/{node['metadata']['name']}", "PATCH", patch, tolerated=409)

    async def _request(self, path: str, method: str = "GET", body: object = None, tolerated: int = 200) -> Any:
        """Send a request as the service account. ``tolerated`` is one more status that is not an error."""
        headers = {"authorization": f"Bearer {self._token}"}
        options: dict[str, Any] = {"method": method, "body": body, "headers": headers}
        context = client_context(self._host.authority)
        for host, port in self._host.servers():
            try:
                response = await send_request(
                    host, port, context, path, server_name=self._host.server_name(), **options
                )
            except OSError, TimeoutError:
                continue
            if response.status not in (200, 201, tolerated):
                raise ControllerError(f"{method} {path}: {response.json()['message']}")
            return response.json()
        raise ControllerError("no API server answers")


def _is_uninitialized(node: Mapping[str, Any]) -> bool:
    return any(taint["key"] == UNINITIALIZED for taint in node["spec"].get("taints", ()))


def _is_running_controller(pod: Mapping[str, Any]) -> bool:
    return is_cloud_controller(pod["spec"]) and bool(pod["status"].get("phase") == "Running")


async def _environment(pod: Mapping[str, Any], kubelet: KubeletRequest) -> Mapping[str, str]:
    """Return the container's environment. A kubelet may read the Secrets of its own pods."""
    variables, container = dict[str, str](), pod["spec"]["containers"][0]
    for source in container.get("envFrom", ()):
        name = source["secretRef"]["name"]
        secret = await kubelet(f"/api/v1/namespaces/{pod['metadata']['namespace']}/secrets/{name}")
        if secret and secret.status == 404 and source["secretRef"].get("optional"):
            continue
        if secret is None or secret.status != 200:
            raise ControllerError(f"there is no Secret {name}")
        variables |= {key: base64.b64decode(value).decode() for key, value in secret.json()["data"].items()}
    return variables | {
        variable["name"]: variable["value"] for variable in container.get("env", ()) if "value" in variable
    }


async def _token(pod: Mapping[str, Any], kubelet: KubeletRequest) -> str:
    """Return the service account token that would be mounted into the container."""
    metadata, account = pod["metadata"], pod["spec"]["serviceAccountName"]
    bound = {"apiVersion": "v1", "kind": "Pod", "name": metadata["name"], "uid": metadata["uid"]}
    response = await kubelet(
        f"/api/v1/namespaces/{metadata['namespace']}/serviceaccounts/{account}/token",
        "POST",
        {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {"boundObjectRef": bound}},
    )
    if response is None or response.status != 201:
        raise ControllerError(f"there is no service account {account}")
    return str(response.json()["status"]["token"])
