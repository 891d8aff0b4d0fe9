"""A minimal kube-apiserver that serves health, version, Nodes and a few other kinds from the real etcd."""

import asyncio
import json
import re
from dataclasses import replace
from typing import Any

from talos_stacks.clients.talos.gen.common_pb2 import NS_CRI
from talos_stacks.clients.talos.machine_config import tag
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.simulator.journal import Details, JournalEvent
from talos_stacks.simulator.machine import pulls, settings
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.documents import decode_ca
from talos_stacks.simulator.machine.etcd_client import EtcdError
from talos_stacks.simulator.machine.flags import flag_error
from talos_stacks.simulator.machine.http import HttpServer, Request, Response, failure
from talos_stacks.simulator.machine.mini_apiserver import objects, probes, rest
from talos_stacks.simulator.machine.mini_apiserver.nodes import Nodes, api_servers, static_pods
from talos_stacks.simulator.machine.mini_apiserver.objects import CONFIG_MAP, DAEMON_SET, Object, Objects, Tokens
from talos_stacks.simulator.machine.mini_apiserver.rest import Target
from talos_stacks.simulator.machine.pki import server_context
from talos_stacks.simulator.machine.resources.kubernetes import API_SERVER, STATIC_PODS
from talos_stacks.simulator.machine.services.endpoints import api_server_certificate
from talos_stacks.simulator.machine.services.kubelet import node_ips
from talos_stacks.simulator.machine.views import Container, Pod

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)

_NODES = "/api/v1/nodes"
_NODE = f"{_NODES}/"
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
_LEASE = f"{_LEASES}/"
_API_SERVERS = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"
_SYSTEM = "namespaces/kube-system"
_LISTS = {
    _NODES: "NodeList",
    _LEASES: "LeaseList",
    "/api/v1/configmaps": "ConfigMapList",
    "/api/v1/persistentvolumes": "PersistentVolumeList",
    "/api/v1/pods": "PodList",
    "/apis/policy/v1/poddisruptionbudgets": "PodDisruptionBudgetList",
    f"/api/v1/{_SYSTEM}/pods": "PodList",
    f"/apis/apps/v1/{_SYSTEM}/daemonsets": "DaemonSetList",
    f"/apis/apps/v1/{_SYSTEM}/deployments": "DeploymentList",
}
_NOT_FOUND = failure(404, "the server could not find the requested resource")
_GRACE = 5.0  # real seconds for in-flight requests to finish


class KubeApi:
    """The API server of one control plane node. It listens on the node's address and on the VIPs that the node holds.

    It accepts client certificates from the cluster CA, and the bootstrap token for registering a Node. Anonymous
    requests are rejected, as Talos configures it. It is ready only while etcd responds.
    """

    def __init__(self, session: BootContext) -> None:
        self._session = session
        self._http = HttpServer(self._serve)
        self._vip_servers: dict[str, asyncio.Server] = {}
        self.running = False
        self.containers: dict[str, Container] = {}
        self.nodes = Nodes(session)
        self._objects = Objects(session, self.nodes.liveness)
        self.tokens = Tokens(session, self._objects)

    async def run(self) -> None:
        """Run each pod that the kubelet has polled, and replace it when it changes, until canceled."""
        await self._session.static_pods.start()
        try:
            async with asyncio.TaskGroup() as tasks:
                for name in STATIC_PODS:
                    tasks.create_task(_supervise(self._session, self, name))
        finally:
            self.containers.clear()

    async def listen(self) -> None:
        """Start serving as soon as the address is free and the arguments are valid."""
        session = self._session
        self._http = HttpServer(self._serve)
        while not self.running:
            self.running = _has_valid_arguments(session) and await self._listen(session.address) is not None
            if not self.running:
                await session.clock.sleep(settings.RETRY, at_least=0.5)
        for vip in session.vips:
            if vip.held:
                await self.hold(vip.ip)
        session.record(JournalEvent.APISERVER_UP)

    async def hold(self, ip: str) -> bool:
        """Serve on a VIP too. Return False if that is not possible yet."""
        if ip in self._vip_servers:
            return True
        server = await self._listen(ip) if self.running else None
        if server:
            self._vip_servers[ip] = server
        return server is not None

    def release(self, ip: str) -> None:
        if server := self._vip_servers.pop(ip, None):
            server.close()

    async def stop(self) -> None:
        await self._http.finish(_GRACE)
        self.close()

    def close(self) -> None:
        self.running = False
        self._vip_servers.clear()
        self._http.close()

    async def list_nodes(self) -> list[dict[str, Any]]:
        return await self.nodes.list_all()

    async def ready(self) -> bool:
        """Return whether /readyz would succeed.

        The etcd read is tried twice. It fails during a leader change, and the real API server's etcd client retries.
        """
        etcd = self._session.etcd
        try:
            return self.running and etcd is not None and (await etcd.local().healthy() or await etcd.local().healthy())
        except EtcdError:
            return False

    async def _listen(self, address: str) -> asyncio.Server | None:
        pair = api_server_certificate(self._session)
        try:
            context = server_context(pair, self._session.settings.accepted_kubernetes_cas)
            return await self._http.listen(address, KUBERNETES_API_PORT, context)
        except OSError:
            return None

    async def _serve(self, request: Request) -> Response:
        """Add the header that the running process has a flag for. Source: ``WithHSTS`` in k8s.io/apiserver."""
        container = self.containers.get(API_SERVER)
        directives = dict(container.pod.flags).get("strict-transport-security-directives") if container else None
        response = await self._route(request)
        self._record_write(request, response)
        return replace(response, headers={"strict-transport-security": directives}) if directives else response

    def _record_write(self, request: Request, response: Response) -> None:
        """Record a user's request that may have changed something. Kubelets are not users."""
        path = request.path.partition("?")[0]
        is_read = request.method == "GET" or path in rest.REVIEWS or "dryRun" in request.query
        if is_read or not request.name or request.name.startswith("system:node:"):
            return
        session = self._session
        details = Details(method=f"{request.method} {path}", code=response.status, writes=True)
        session.record(JournalEvent.CALL, **details | session.machine.identity(session.settings))

    async def _route(self, request: Request) -> Response:
        path = request.path.partition("?")[0]
        try:
            if request.method == "PUT" and path.startswith(_NODE):
                return await self._register(request, path.removeprefix(_NODE))
            is_health_check = path in ("/readyz", "/livez", "/healthz")
            if not request.name and not (is_health_check and self._session.settings.allows_anonymous(path)):
                return failure(401, "Unauthorized")
            if is_health_check:
                return await self._health(path)
            if path == "/metrics":
                return Response(200, b"", "text/plain; charset=utf-8")
            if path == "/version":
                version = self._session.settings.kubernetes_version
                major, minor = version.lstrip("v").split(".")[:2]
                return Response.of({"major": major, "minor": minor, "gitVersion": version, "platform": "linux/amd64"})
            return await self._serve_resources(path, request)
        except EtcdError as error:
            return failure(500, str(error))
        except ValueError, KeyError, TypeError:
            return failure(
                400, "invalid request body; the lab reads JSON, as from `kubectl create --validate=false -f`"
            )

    async def _serve_resources(self, path: str, request: Request) -> Response:
        if probes.is_for_probes(self._session, path, request) and await rest.is_admin(self._objects, request):
            return probes.serve_probes(self._session, path, request)
        if self._is_for_workloads(path, request):
            return await self._serve_workloads(path, request)
        if path in (*_LISTS, _API_SERVERS) or path.startswith((_NODE, _LEASE)):
            return await self._read(path, request)
        return await self._serve_objects(path, request)

    async def _health(self, path: str) -> Response:
        if path == "/livez" or await self.ready():
            return Response(200, b"ok", "text/plain; charset=utf-8")
        return Response(500, b"[-]etcd failed: reason withheld\nreadyz check failed\n", "text/plain; charset=utf-8")

    def _is_for_workloads(self, path: str, request: Request) -> bool:
        """Return whether a request is for pods, budgets or DaemonSets, other than the control plane's mirror pods."""
        if request.query.get("labelSelector", "").startswith(("k8s-app", "tier=control-plane")):
            return False
        return (
            bool(rest.WORKLOAD_PATH.fullmatch(path) or path.endswith(DAEMON_SET.plural)) and self._objects.has_workloads
        )

    async def _serve_workloads(self, path: str, request: Request) -> Response:
        match = rest.WORKLOAD_PATH.fullmatch(path)
        if match is None:
            return await self._serve_objects(path, request)
        if not await rest.is_admin(self._objects, request):
            return failure(403, f"User {request.name!r} cannot access {path}")
        return rest.serve_workloads(self._objects.simulated, request, match)

    async def _serve_objects(self, path: str, request: Request) -> Response:
        if path in rest.REVIEWS:
            return await rest.review(self._objects, request, path)
        if target := await Target.of(self._objects, path):
            return await target.serve(request)
        workloads = (rest.POD, rest.BUDGET) if self._objects.has_workloads else ()
        document = rest.discovery_documents((*await self._objects.kinds(), *workloads)).get(path)
        return Response.of(document) if document else _NOT_FOUND

    async def _read(self, path: str, request: Request) -> Response:
        if not await rest.is_admin(self._objects, request):
            return failure(403, f"User {request.name!r} cannot read at the cluster scope")
        if path.startswith(_LEASES) and not await self.ready():
            return failure(500, "etcdserver: request timed out")
        if path == _API_SERVERS:
            endpoints = [{"addresses": [address]} for address in api_servers(self._session)]
            return Response.of({"kind": "EndpointSlice", "endpoints": endpoints})
        if path in _LISTS:
            return await self._list(path, request)
        if path.startswith(_LEASE) and (lease := self.nodes.lease(path.removeprefix(_LEASE))):
            return Response.of(lease)
        if path.startswith(_NODE) and request.method in ("GET", "PATCH", "DELETE"):
            name = path.removeprefix(_NODE)
            if request.method == "PATCH":
                await self.nodes.patch(name, json.loads(request.body))
            node = await self.nodes.one(name)
            if request.method == "DELETE":
                await self.nodes.delete(name)
            if node and objects.is_table_requested(request.headers):
                return Response.of(objects.nodes_table([node]))
            return Response.of(node) if node else failure(404, f'nodes "{name}" not found')
        return _NOT_FOUND

    async def _list(self, path: str, request: Request) -> Response:
        if request.method != "GET":
            return failure(405, f"the lab creates {path.rpartition('/')[2]} only with LAB_KUBERNETES=real")
        version = "/".join(path.split("/")[2:4]) if path.startswith("/apis/") else "v1"
        if path == _NODES and (error := rest.unsupported_query_error(request.query)):
            return failure(400, error)
        items = await self._items(path, request.query.get("labelSelector", ""))
        if path == _NODES and objects.is_table_requested(request.headers):
            return Response.of(objects.nodes_table(items))
        metadata = {"resourceVersion": await self.nodes.revision()} if path == _NODES else {}
        return Response.of({"kind": _LISTS[path], "apiVersion": version, "metadata": metadata, "items": items})

    async def _items(self, path: str, selector: str) -> list[dict[str, Any]]:
        if path == _NODES:
            return [node for node in await self.nodes.list_all() if rest.matches(node, selector)]
        if path == _LEASES:
            return self.nodes.leases()
        named = selector.replace(" ", "").removeprefix("k8s-app").strip("=")
        apps = (
            STATIC_PODS if selector == "tier=control-plane" else named.removeprefix("in(").removesuffix(")").split(",")
        )
        mirrors = [pod for app in STATIC_PODS if app in apps for pod in static_pods(self._session, app)]
        return mirrors if path.endswith("/pods") else []

    async def _register(self, request: Request, name: str) -> Response:
        await self._objects.ensure_system_namespaces()
        await _publish_cas(self._session, self._objects)
        await self.tokens.ensure_secret()
        if not await self.tokens.is_valid(request.headers.get("authorization", "").removeprefix("Bearer ")):
            return failure(401, "Unauthorized")
        await self.nodes.put(name, json.loads(request.body))
        issued = self._session.settings.kubernetes_ca.issue(f"system:node:{name}", [CLIENT_AUTH])
        return Response.of({"certificate": issued.crt.decode()})  # replaces the certificate signing request flow


async def _supervise(session: BootContext, api: KubeApi, name: str) -> None:
    pods = session.static_pods
    while True:
        pod = pods.polled.get(name)
        starting = session.spawn(_start(session, api, pod)) if pod else None
        try:
            await pods.replaced(name, pod)
        finally:
            if starting:
                starting.cancel()
        if name == API_SERVER:
            session.record(JournalEvent.APISERVER_RESTART)
            await api.stop()
        api.containers.pop(name, None)


async def _pull(session: BootContext, pod: Pod) -> None:
    """Retry until the machine has the pod's image. Meanwhile, the pod has a status and no container."""
    errors = session.static_pods.pull_errors
    try:
        while (NS_CRI, pod.image) not in session.machine.images:
            try:
                await pulls.pull_once(session, pod.image)
                session.machine.images.add((NS_CRI, pod.image))
            except pulls.PullError as error:
                errors[pod.name] = str(error).replace("failed to pull image", "failed to pull and unpack image")
                await session.clock.sleep(settings.PULL_BACKOFF, at_least=0.5)
    finally:
        errors.pop(pod.name, None)


async def _start(session: BootContext, api: KubeApi, pod: Pod) -> None:
    await _pull(session, pod)
    container = api.containers[pod.name] = Container(pod)
    clock = session.clock
    if error := flag_error(pod.name, tag(pod.image), pod.flags):
        await clock.sleep(settings.FLAG_PARSING)
        container.running, container.log = False, lambda: f"Error: {error}"
        session.record(JournalEvent.COMPONENT_FAILED, component=pod.name)
        return
    await clock.sleep(settings.API_SERVER)
    if pod.name == API_SERVER:
        await api.listen()
    container.ready = True


def _has_valid_arguments(session: BootContext) -> bool:
    """Return whether kube-apiserver would start: the first service CIDR must have the IP family of its address."""
    address = next(iter(node_ips(session)), "")
    return bool(address) and (":" in address) is (":" in session.settings.service_subnets[0])


async def _publish_cas(session: BootContext, objects: Objects) -> None:
    """Add the node's client CAs and aggregator CA to those that are already published. Raises EtcdError."""
    required = {
        "client-ca-file": session.settings.accepted_kubernetes_cas,
        "requestheader-client-ca-file": decode_ca(session.settings.cluster.get("aggregatorCA")).crt,
    }

    def combine(stored: Object) -> Object:
        data = dict(stored.get("data", {}))
        for key, pem in required.items():
            certificates = _CERTIFICATE.findall(data.get(key, "") + pem.decode())
            data[key] = "".join(f"{certificate}\n" for certificate in dict.fromkeys(certificates))
        return {"metadata": {}, "data": data}

    await objects.write(CONFIG_MAP, "kube-system", "extension-apiserver-authentication", combine)
