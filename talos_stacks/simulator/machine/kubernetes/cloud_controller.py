"""Scaleway's cloud controller manager without its container: it works where its pod runs, with what that was given."""

import base64
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypeAlias

from talos_stacks.simulator.machine.http import Answer, ask
from talos_stacks.simulator.machine.pki import client_context

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session
    from talos_stacks.simulator.machine.kubernetes.host import TalosHost

UNINITIALIZED = "node.cloudprovider.kubernetes.io/uninitialized"
_IMAGE = "scaleway/scaleway-cloud-controller-manager:"
_UUID = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_NEEDS = {"SCW_ACCESS_KEY": r"SCW[A-Z0-9]{17}", "SCW_SECRET_KEY": _UUID, "SCW_DEFAULT_REGION": r"[a-z]{2}-[a-z]{3}"}
_KUBE_PRISM = ("localhost", "7445")
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
_MERGE = {"content-type": "application/merge-patch+json"}
Kubelet: TypeAlias = Callable[..., Awaitable[Answer | None]]
"""Asks an API server as the kubelet of the machine: path, method, body."""


class FailedError(Exception):
    """What the program ends with, or says again and again."""


class CloudController:
    """Owns the token of its service account, and what last went wrong."""

    def __init__(self, session: "Session", host: "TalosHost") -> None:
        """Nothing runs yet."""
        self._session, self._host = session, host
        self._pod = self._token = self._why = ""

    async def look(self, pods: Sequence[Mapping[str, Any]], kubelet: Kubelet, *, network: bool) -> None:
        """Give Nodes what their Instances are, if the program's pod is one of ``pods`` and runs.

        ``network``: there is one for pods, so that Services are reached.
        """
        pod = next(filter(_runs, pods), None)
        if pod is None:
            return
        why = ""
        try:
            await self._run(pod, kubelet, network)
        except FailedError as error:
            self._pod, why = "", str(error)
        if why and why != self._why:
            self._session.machine.record("cloud-controller-failed", why=why)
        self._why = why

    async def _run(self, pod: Mapping[str, Any], kubelet: Kubelet, network: bool) -> None:
        if self._pod != pod["metadata"]["uid"]:
            self._check(pod, await _environment(pod, kubelet), network)
            self._token = await _token(pod, kubelet)
            await self._ask(_LEASES, "POST", {"metadata": {"name": "cloud-controller-manager"}}, there=409)
            self._pod = pod["metadata"]["uid"]
        nodes = [node for node in (await self._ask("/api/v1/nodes"))["items"] if _waits(node)]
        strangers = [node["metadata"]["name"] for node in nodes if not await self._initialize(node)]
        if strangers:
            raise FailedError(f"no Instance is called {', '.join(strangers)}")

    def _check(self, pod: Mapping[str, Any], given: Mapping[str, str], network: bool) -> None:
        """Refuse what the program refuses, and an API server that it would not reach."""
        if "--cloud-provider=scaleway" not in pod["spec"]["containers"][0].get("args", ()):
            raise FailedError("no cloud provider specified")
        for name, form in _NEEDS.items():
            if not re.fullmatch(form, given.get(name, "")):
                raise FailedError(f"{name} is missing or malformed")
        if (given.get("KUBERNETES_SERVICE_HOST"), given.get("KUBERNETES_SERVICE_PORT")) == _KUBE_PRISM:
            network = self._session.settings.kube_prism and pod["spec"].get("hostNetwork", False)
        if not network:
            raise FailedError("no API server is reached from where it runs")

    async def _initialize(self, node: Mapping[str, Any]) -> bool:
        """Tell what is behind a Node; false where no Instance has its name."""
        name, machines = node["metadata"]["name"], self._session.machine.world.machines.values()
        instances = (each.hardware for each in machines if each.hardware.platform == "scaleway")
        instance = next((each for each in instances if each.name == name), None)
        if instance:
            spec = {
                "providerID": f"scaleway://instance/{instance.zone}/{instance.uuid}",
                "taints": [taint for taint in node["spec"]["taints"] if taint["key"] != UNINITIALIZED],
            }
            # Not if somebody else has changed the Node meanwhile: that would be undone.
            as_seen = {"resourceVersion": node["metadata"]["resourceVersion"]}
            await self._ask(f"/api/v1/nodes/{name}", "PATCH", {"metadata": as_seen, "spec": spec}, there=409)
        return instance is not None

    async def _ask(self, path: str, method: str = "GET", body: object = None, there: int = 200) -> Any:
        """Ask as the service account; ``there`` is a status that is no failure."""
        headers = {"authorization": f"Bearer {self._token}", **(_MERGE if method == "PATCH" else {})}
        how: dict[str, Any] = {"method": method, "body": body, "headers": headers, "known_as": self._host.known_as()}
        context = client_context(self._host.authority)
        for host, port in self._host.servers():
            try:
                answer = await ask(host, port, context, path, **how)
            except (OSError, TimeoutError):
                continue
            if answer.status not in (200, 201, there):
                raise FailedError(f"{method} {path}: {answer.json()['message']}")
            return answer.json()
        raise FailedError("no API server answers")


def _waits(node: Mapping[str, Any]) -> bool:
    return any(taint["key"] == UNINITIALIZED for taint in node["spec"].get("taints", ()))


def _runs(pod: Mapping[str, Any]) -> bool:
    image = str(pod["spec"]["containers"][0]["image"])
    return image.startswith(_IMAGE) and bool(pod["status"].get("phase") == "Running")


async def _environment(pod: Mapping[str, Any], kubelet: Kubelet) -> Mapping[str, str]:
    """Return what the container finds in its environment; the kubelet may read the Secrets of its own pods."""
    found, container = dict[str, str](), pod["spec"]["containers"][0]
    for source in container.get("envFrom", ()):
        name = source["secretRef"]["name"]
        secret = await kubelet(f"/api/v1/namespaces/{pod['metadata']['namespace']}/secrets/{name}")
        if secret is None or secret.status != 200:
            raise FailedError(f"there is no Secret {name}")
        found |= {key: base64.b64decode(value).decode() for key, value in secret.json()["data"].items()}
    return found | {each["name"]: each["value"] for each in container.get("env", ()) if "value" in each}


async def _token(pod: Mapping[str, Any], kubelet: Kubelet) -> str:
    """Return the token of the pod's service account, as it is mounted into the container."""
    metadata, account = pod["metadata"], pod["spec"]["serviceAccountName"]
    bound = {"apiVersion": "v1", "kind": "Pod", "name": metadata["name"], "uid": metadata["uid"]}
    made = await kubelet(
        f"/api/v1/namespaces/{metadata['namespace']}/serviceaccounts/{account}/token",
        "POST",
        {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {"boundObjectRef": bound}},
    )
    if made is None or made.status != 201:
        raise FailedError(f"there is no service account {account}")
    return str(made.json()["status"]["token"])
