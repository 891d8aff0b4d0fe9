"""Which pods of a node fail because they look for the API at a local port where nothing listens."""

import re
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from talos_stacks.simulator.machine.http import Response
from talos_stacks.simulator.machine.kubernetes.host import Host

Pod = dict[str, Any]
_LOOPBACK = ("127.0.0.1", "localhost", "::1")
_SERVER = re.compile(r"server: \"?https://\[?([^\s\]]+)\]?:(\d+)")


class _UnreadableError(Exception):
    """The kubelet cannot read a ConfigMap yet. It may do so only once the API server has noticed the pod."""


class ApiClients:
    """Follows kube-proxy and the CNI plugin, which a Node needs to become ready.

    kube-proxy keeps running without the API, but sets up no Service, and reads its kubeconfig only at its start. A
    plugin exits if it cannot reach its own address or, without one, the API's Service. It reads that address at
    each restart.
    """

    def __init__(self, host: Host, request: Callable[[str], Awaitable[Response | None]]) -> None:
        self._host = host
        self._request = request
        self._proxies: dict[str, bool] = {}  # whether each kube-proxy pod reaches the API
        self._connected: set[str] = set()  # the plugin pods that reach an address of their own
        self._service_users: set[str] = set()  # those that have none

    async def failing(self, pods: Sequence[Pod]) -> set[str] | None:
        """Return the UIDs of the pods that crash, or None if pods cannot start yet."""
        try:
            return await self._failing([pod for pod in pods if not pod["metadata"].get("deletionTimestamp")])
        except _UnreadableError:
            return None

    async def _failing(self, pods: Sequence[Pod]) -> set[str]:
        has_services = True
        for pod in filter(_is_kube_proxy, pods):
            has_services = await self._proxy_connects(pod)
        failing = set()
        for pod in filter(is_cni_pod, pods):
            if not await self._plugin_connects(pod, has_services=has_services):
                failing.add(pod["metadata"]["uid"])
        return failing

    async def _proxy_connects(self, pod: Pod) -> bool:
        uid = pod["metadata"]["uid"]
        if uid not in self._proxies:
            data = await self._config_map(pod, "kube-proxy")
            server = _SERVER.search(data.get("kubeconfig.conf", ""))
            self._proxies[uid] = server is None or self._is_reachable(server[1], server[2])
        return self._proxies[uid]

    async def _plugin_connects(self, pod: Pod, *, has_services: bool) -> bool:
        uid = pod["metadata"]["uid"]
        if uid in self._connected:
            return True
        if uid in self._service_users:
            return has_services
        container = pod["spec"]["containers"][0]
        variables: dict[str, str] = {}
        for source in container.get("envFrom", ()):
            if "configMapRef" in source:
                variables |= await self._config_map(pod, source["configMapRef"]["name"])
        variables |= {entry["name"]: entry.get("value", "") for entry in container.get("env", ())}
        host = variables.get("KUBERNETES_SERVICE_HOST")
        if not host:
            self._service_users.add(uid)
            return has_services
        if self._is_reachable(host, variables.get("KUBERNETES_SERVICE_PORT", "")):
            self._connected.add(uid)
        return uid in self._connected

    def _is_reachable(self, host: str, port: str) -> bool:
        return host not in _LOOPBACK or (port.isdecimal() and self._host.serves_api_locally(int(port)))

    async def _config_map(self, pod: Pod, name: str) -> dict[str, str]:
        response = await self._request(f"/api/v1/namespaces/{pod['metadata']['namespace']}/configmaps/{name}")
        if response is None or response.status not in (200, 404):
            raise _UnreadableError
        return dict(response.json().get("data") or {})


def is_cni_pod(pod: Pod) -> bool:
    """Return whether a pod mounts the CNI configuration directory."""
    paths = (volume.get("hostPath", {}).get("path", "") for volume in pod["spec"].get("volumes", ()))
    return any(path.startswith("/etc/cni") for path in paths)


def _is_kube_proxy(pod: Pod) -> bool:
    """Return whether a pod is kubeadm's kube-proxy, which has its kubeconfig in a ConfigMap of that name."""
    return any(volume.get("configMap", {}).get("name") == "kube-proxy" for volume in pod["spec"].get("volumes", ()))
