"""A small kube-apiserver: health, version, nodes and bootstrap tokens, kept in the real etcd."""

import asyncio
import json
from dataclasses import replace
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qs, urlsplit

from talos_stacks.machinery.pki import CLIENT, SERVER
from talos_stacks.simulator.machine import durations
from talos_stacks.simulator.machine.http import Answer, Request, WebServer
from talos_stacks.simulator.machine.mini_apiserver import selectors as kube_nodes
from talos_stacks.simulator.machine.mini_apiserver import table as kube_table
from talos_stacks.simulator.machine.mini_apiserver.discovery import DISCOVERY
from talos_stacks.simulator.machine.mini_apiserver.nodes import Nodes, static_pods
from talos_stacks.simulator.machine.mini_apiserver.tokens import SECRETS, Tokens
from talos_stacks.simulator.machine.pki import server_context
from talos_stacks.simulator.machine.resources.kubernetes import API_SERVER, STATIC_PODS
from talos_stacks.simulator.machine.services.etcd_client import EtcdError
from talos_stacks.simulator.machine.services.kubelet import API_PORT, node_ips
from talos_stacks.simulator.machine.services.pods import Container
from talos_stacks.simulator.machine.services.simulated_pods import run_pods

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session

_NODES = "/api/v1/nodes"
_NODE = f"{_NODES}/"
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/"
_SYSTEM = "namespaces/kube-system"
_LISTS = {
    _NODES: "NodeList",
    "/api/v1/pods": "PodList",
    "/apis/policy/v1/poddisruptionbudgets": "PodDisruptionBudgetList",
    f"/api/v1/{_SYSTEM}/pods": "PodList",
    f"/apis/apps/v1/{_SYSTEM}/daemonsets": "DaemonSetList",
    f"/apis/apps/v1/{_SYSTEM}/deployments": "DeploymentList",
}
_ADMIN = "system:masters"
_GRACE = 5.0  # real seconds for what is still to be answered


class KubeApi:
    """One control plane's API server: on its own address, and on a shared one while it is held here.

    Takes client certificates of the cluster's authority and the bootstrap token for registering a Node; anonymous
    calls are refused, as Talos configures it. Ready only while etcd answers.
    """

    def __init__(self, session: "Session") -> None:
        """Nothing listens yet."""
        self._session = session
        self._web = WebServer(self._serve)
        self._shared: dict[str, asyncio.Server] = {}
        self.running = False
        self.containers: dict[str, Container] = {}
        self.nodes = Nodes(session)
        self.tokens = Tokens(session)

    async def run(self) -> None:
        """Run the static pods until cancelled."""
        await run_pods(self._session, self)

    async def listen(self) -> None:
        """Start to serve, as soon as the address is free and the arguments fit."""
        session = self._session
        self._web = WebServer(self._serve)
        while not self.running:
            self.running = _starts(session) and await self._listen(session.address) is not None
            if not self.running:
                await session.machine.world.clock.sleep(durations.RETRY, at_least=0.5)
        for vip in session.vips:
            if vip.held:
                await self.hold(vip.ip)
        session.machine.record("apiserver-up")

    async def hold(self, ip: str) -> bool:
        """Serve a shared address too; false while that cannot be."""
        if ip in self._shared:
            return True
        server = await self._listen(ip) if self.running else None
        if server:
            self._shared[ip] = server
        return server is not None

    def release(self, ip: str) -> None:
        """Stop serving a shared address."""
        if server := self._shared.pop(ip, None):
            server.close()

    async def stop(self) -> None:
        """End as a process that is told to: it takes no new connection, and answers what it was asked."""
        await self._web.finish(_GRACE)
        self.close()

    def close(self) -> None:
        """Stop, and cut every connection."""
        self.running = False
        self._shared.clear()
        self._web.close()

    async def registered(self) -> list[dict[str, Any]]:
        """Return every Node."""
        return await self.nodes.all()

    async def ready(self) -> bool:
        """Whether it would answer /readyz with ok.

        A read fails while another member takes the lead, and a real API server's client of etcd asks again.
        """
        etcd = self._session.etcd
        try:
            return self.running and etcd is not None and (await etcd.local().healthy() or await etcd.local().healthy())
        except EtcdError:
            return False

    async def _listen(self, address: str) -> asyncio.Server | None:
        settings = self._session.settings
        names = ("kubernetes", "kubernetes.default", "kubernetes.default.svc", "localhost", "127.0.0.1")
        hosts = dict.fromkeys(
            (
                *names,
                self._session.hostname,
                self._session.address,
                settings.endpoint[0],
                *settings.api_sans,
                *settings.vips,
            )
        )
        pair = settings.kubernetes_ca.issue("kube-apiserver", [SERVER], hosts=[host for host in hosts if host])
        try:
            return await self._web.listen(address, API_PORT, server_context(pair, settings.accepted_kubernetes_cas))
        except OSError:
            return None

    async def _serve(self, request: Request) -> Answer:
        """Add the header that the running process has a flag for. Source: ``WithHSTS`` in k8s.io/apiserver."""
        container = self.containers.get(API_SERVER)
        directives = dict(container.pod.flags).get("strict-transport-security-directives") if container else None
        answer = await self._route(request)
        return replace(answer, headers={"strict-transport-security": directives}) if directives else answer

    async def _route(self, request: Request) -> Answer:
        path = request.path.partition("?")[0]
        try:
            if request.method == "PUT" and path.startswith(_NODE):
                return await self._register(request, path.removeprefix(_NODE))
            if not request.name:
                return _status(401, "Unauthorized")
            if path in ("/readyz", "/livez", "/healthz"):
                return await self._health(path)
            if path == "/metrics":
                return Answer(200, b"", "text/plain; charset=utf-8")
            if path == "/version":
                version = self._session.settings.kubernetes_version
                major, minor = version.lstrip("v").split(".")[:2]
                return Answer.of({"major": major, "minor": minor, "gitVersion": version, "platform": "linux/amd64"})
            if path in DISCOVERY:
                return Answer.of(DISCOVERY[path])
            return await self._read(path, request)
        except EtcdError as error:
            return _status(500, str(error))
        except (ValueError, KeyError, TypeError):
            return _status(400, "the body is not what was expected")

    async def _health(self, path: str) -> Answer:
        if path == "/livez" or await self.ready():
            return Answer(200, b"ok", "text/plain; charset=utf-8")
        return Answer(500, b"[-]etcd failed: reason withheld\nreadyz check failed\n", "text/plain; charset=utf-8")

    async def _read(self, path: str, request: Request) -> Answer:
        if _ADMIN not in request.organizations:
            return _status(403, f"User {request.name!r} cannot read at the cluster scope")
        if path in _LISTS:
            return await self._list(path, request)
        if path.startswith(_LEASES) and (lease := self.nodes.lease(path.removeprefix(_LEASES))):
            return Answer.of(lease)
        if path.startswith(SECRETS):
            return await self._secret(request, path.removeprefix(SECRETS))
        if path.startswith(_NODE) and request.method in ("GET", "PATCH", "DELETE"):
            name = path.removeprefix(_NODE)
            if request.method == "PATCH":
                await self.nodes.patch(name, json.loads(request.body))
            node = await self.nodes.one(name)
            if request.method == "DELETE":
                await self.nodes.delete(name)
            if node and kube_table.wanted(request.headers):
                return Answer.of(kube_table.nodes_table([node]))
            return Answer.of(node) if node else _status(404, f'nodes "{name}" not found')
        return _status(404, "the server could not find the requested resource")

    async def _list(self, path: str, request: Request) -> Answer:
        version = "/".join(path.split("/")[2:4]) if path.startswith("/apis/") else "v1"
        query = {key: values[0] for key, values in parse_qs(urlsplit(request.path).query).items()}
        if path == _NODES and (told := kube_nodes.not_simulated(query)):
            return _status(400, told)
        items = await self._items(path, query.get("labelSelector", ""))
        if path == _NODES and kube_table.wanted(request.headers):
            return Answer.of(kube_table.nodes_table(items))
        return Answer.of({"kind": _LISTS[path], "apiVersion": version, "metadata": {}, "items": items})

    async def _secret(self, request: Request, name: str) -> Answer:
        if request.method == "PATCH":  # an apply: nobody else manages these here
            await self.tokens.put(name, json.loads(request.body))
        found = await self.tokens.one(name)
        if request.method == "DELETE":
            await self.tokens.delete(name)
        return Answer.of(found) if found else _status(404, f'secrets "{name}" not found')

    async def _items(self, path: str, selector: str) -> list[dict[str, Any]]:
        if path == _NODES:
            return [node for node in await self.nodes.all() if kube_nodes.matches(node, selector)]
        named = selector.replace(" ", "").removeprefix("k8s-app").strip("=")
        apps = (
            STATIC_PODS if selector == "tier=control-plane" else named.removeprefix("in(").removesuffix(")").split(",")
        )
        found = [pod for app in STATIC_PODS if app in apps for pod in static_pods(self._session, app)]
        return found if path.endswith("/pods") else []

    async def _register(self, request: Request, name: str) -> Answer:
        await self.tokens.make()
        if not await self.tokens.takes(request.headers.get("authorization", "").removeprefix("Bearer ")):
            return _status(401, "Unauthorized")
        node, before = json.loads(request.body), await self.nodes.one(name)
        created = before["metadata"].get("creationTimestamp") if before else None
        node["metadata"]["creationTimestamp"] = created or kube_table.timestamp()
        await self.nodes.put(name, node)
        issued = self._session.settings.kubernetes_ca.issue(f"system:node:{name}", [CLIENT])
        return Answer.of({"certificate": issued.crt.decode()})  # in place of a certificate signing request


def _status(code: int, message: str) -> Answer:
    reasons = {400: "BadRequest", 401: "Unauthorized", 403: "Forbidden", 404: "NotFound"}
    body = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": message, "code": code}
    return Answer.of({**body, "reason": reasons.get(code, "InternalError")}, code)


def _starts(session: "Session") -> bool:
    """Whether kube-apiserver takes its arguments: the first services are of the family of its own address."""
    own = next(iter(node_ips(session)), "")
    return bool(own) and (":" in own) is (":" in session.settings.service_subnets[0])
