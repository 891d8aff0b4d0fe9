"""A kubelet without a container runtime: it does TLS bootstrapping, maintains its Node and reports pods as running."""

import asyncio
import base64
import contextlib
import re
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import settings
from talos_stacks.simulator.machine.http import Client, Response
from talos_stacks.simulator.machine.kubernetes.cloud_controller import CloudController
from talos_stacks.simulator.machine.kubernetes.host import Host
from talos_stacks.simulator.machine.pki import CertKeyPair, client_context, issued_by

Pod = dict[str, Any]
_LOOPBACK = ("127.0.0.1", "localhost", "::1")
_SERVER = re.compile(r"server: \"?https://\[?([^\s\]]+)\]?:(\d+)")

_SYNC_INTERVAL = 1.0  # real seconds between two syncs, because the API server runs in real time
_HEARTBEAT_INTERVAL = 4.0
"""Real seconds between two status reports. Each one is a write to every etcd member."""
_SIGNER = "kubernetes.io/kube-apiserver-client-kubelet"
_CSRS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
_SYSTEM_PODS = "/api/v1/namespaces/kube-system/pods"
_ROLE = "node-role.kubernetes.io/"
_CAPACITY = {"cpu": "4", "memory": "8Gi", "pods": "110"}
_MIRROR = "kubernetes.io/config.mirror"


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
        for pod in filter(_is_cni_pod, pods):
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


def _is_cni_pod(pod: Pod) -> bool:
    """Return whether a pod mounts the CNI configuration directory."""
    paths = (volume.get("hostPath", {}).get("path", "") for volume in pod["spec"].get("volumes", ()))
    return any(path.startswith("/etc/cni") for path in paths)


def _is_kube_proxy(pod: Pod) -> bool:
    """Return whether a pod is kubeadm's kube-proxy, which has its kubeconfig in a ConfigMap of that name."""
    return any(volume.get("configMap", {}).get("name") == "kube-proxy" for volume in pod["spec"].get("volumes", ()))


class PodlessKubelet:
    """A kubelet for the real API server. Its pods exist only as API objects."""

    def __init__(self, host: Host, clock: Clock, controller: CloudController | None = None) -> None:
        """``controller`` simulates the only pod that has an effect, the cloud controller manager."""
        self._host, self._clock, self._controller = host, clock, controller
        self.running = self.joined = False
        self._started = ""
        self._client: Client | None = None
        self._pair: CertKeyPair | None = None
        self._headers: dict[str, str] = {}
        self._reported: dict[str, Any] = {}
        self._report_at = self._renew_at = 0.0
        self._has_network = False  # a CNI pod, such as Cilium's, is running
        self._is_cordoned = False
        self._api_clients = ApiClients(host, self._request)

    @property
    def ready(self) -> bool:
        """Whether the Node is registered and has a pod network."""
        return self.joined and (self._host.has_pod_network or self._has_network)

    @property
    def certificate(self) -> bytes:
        """The client certificate. It is kept across restarts as long as the machine accepts its CA."""
        return self._pair.crt if self._pair else b""

    async def run(self) -> None:
        """Start, register the Node, and sync the Node and its pods until canceled."""
        await self._clock.sleep(settings.KUBELET)
        self.running, self._started = True, f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
        if self._pair and not issued_by(self._pair.crt, self._host.authority):
            self._pair = None
        self._client = Client(client_context(self._host.authority, self._pair)) if self._pair else None
        self._headers = {}
        while True:
            if self._client is None:
                await self._bootstrap()
            elif await self._register():
                await self._renew_lease()
                if not self.joined:
                    await self._host.label_node()
                    self.joined = True
                    self._host.on_joined()
                await self._sync_pods()
            await asyncio.sleep(_SYNC_INTERVAL if self.joined else 0.3)

    def kill(self) -> None:
        """Stop, and keep the client certificate."""
        self.running = self.joined = False
        if self._client:
            self._client.close()

    def stop(self) -> None:
        """Stop, and discard the client certificate so that the next start requests a new one."""
        self.kill()
        self._pair = None

    async def _bootstrap(self) -> None:
        """Request a certificate with the bootstrap token. The controller manager approves and signs it."""
        authority = self._host.authority
        self._client = client = Client(client_context(authority))
        self._headers = {"authorization": f"Bearer {self._host.token}"}
        key = ec.generate_private_key(ec.SECP256R1())
        csr = {
            "apiVersion": "certificates.k8s.io/v1",
            "kind": "CertificateSigningRequest",
            "metadata": {"generateName": "node-csr-"},
            "spec": {
                "request": base64.b64encode(_signing_request(self._host.name, key)).decode(),
                "signerName": _SIGNER,
                "usages": ["digital signature", "client auth"],
            },
        }
        certificate, created = "", await self._request(_CSRS, "POST", csr)
        if created and created.status == 201:
            path = f"{_CSRS}/{created.json()['metadata']['name']}"
            for _ in range(50):
                response = await self._request(path)
                if response and response.status == 200:  # another API server may not have the CSR yet
                    certificate = response.json()["status"].get("certificate", "")
                if certificate:
                    break
                await asyncio.sleep(0.2)
        client.close()
        self._client, self._headers = None, {}
        if certificate:
            pem = key.private_bytes(
                serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
            )
            self._pair = CertKeyPair(base64.b64decode(certificate), pem)
            self._client = Client(client_context(authority, self._pair))

    async def _register(self) -> bool:
        """Create the Node if missing, and report its status if changed or due. Return False on failure."""
        node = self._own_node()
        path = f"/api/v1/nodes/{self._host.name}"
        status = node["status"] | {
            "conditions": [self._ready_condition()],
            "capacity": _CAPACITY,
            "allocatable": _CAPACITY,
        }
        if self.joined and status == self._reported and time.monotonic() < self._report_at:
            return True
        response = await self._request(f"{path}/status", "PATCH", {"status": status})
        if response and response.status == 404:
            response = await self._request("/api/v1/nodes", "POST", node | {"status": status})
        if response is None or response.status not in (200, 201):
            return False
        self._reported, self._report_at = status, time.monotonic() + _HEARTBEAT_INTERVAL
        self._record_cordon(response.json())
        return True

    def _record_cordon(self, node: Mapping[str, Any]) -> None:
        """Record a new cordon or uncordon. A cordon just before a reboot is seen only when the Node registers again."""
        was_cordoned, self._is_cordoned = self._is_cordoned, bool(node.get("spec", {}).get("unschedulable"))
        if self._is_cordoned != was_cordoned:
            self._host.record(JournalEvent.NODE_CORDONED if self._is_cordoned else JournalEvent.NODE_UNCORDONED)

    def _own_node(self) -> dict[str, Any]:
        """Return the Node without its role labels, which a kubelet may not set."""
        node = self._host.node()
        labels = {key: value for key, value in node["metadata"]["labels"].items() if not key.startswith(_ROLE)}
        return node | {"metadata": {"name": self._host.name, "labels": labels}}

    def _ready_condition(self) -> dict[str, str]:
        """Return the Ready condition. The Lease is the heartbeat: a new time here would be an etcd write."""
        ready = self._host.has_pod_network or self._has_network
        reason = "KubeletReady" if ready else "KubeletNotReady"
        return {"type": "Ready", "status": str(ready), "reason": reason, "lastHeartbeatTime": self._started}

    async def _sync_pods(self) -> None:
        # resourceVersion=0 reads from the API server's cache, like a watch. Any other list reads from etcd.
        response = await self._request(f"/api/v1/pods?resourceVersion=0&fieldSelector=spec.nodeName={self._host.name}")
        pods = response.json().get("items", []) if response and response.status == 200 else []
        if self._is_cordoned or any(pod["metadata"].get("deletionTimestamp") for pod in pods):
            node = await self._request(f"/api/v1/nodes/{self._host.name}")  # a drain is shorter than a heartbeat
            if node and node.status == 200:
                self._record_cordon(node.json())
        failing = await self._api_clients.failing(pods)
        for pod in pods:
            metadata = pod["metadata"]
            path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}"
            if metadata.get("deletionTimestamp"):
                await self._request(
                    path, "DELETE", {"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}}
                )
            elif failing is not None:
                await self._run_pod(pod, path, crashes=metadata["uid"] in failing)
        if response and response.status == 200:
            await self._sync_mirror_pods({pod["metadata"]["name"]: pod for pod in pods})
        if self._controller:
            await self._controller.reconcile(pods, self._request, network=self.ready)

    async def _run_pod(self, pod: dict[str, Any], path: str, *, crashes: bool) -> None:
        if _is_cni_pod(pod):
            self._has_network = not crashes
        if crashes and (_is_ready(pod) or pod.get("status", {}).get("phase") != "Running"):
            status = _crashing_status(pod, self._host.address)
        elif not crashes and not _is_ready(pod) and _MIRROR not in (pod["metadata"].get("annotations") or {}):
            status = _running_status(pod, self._host.address)
        else:
            return
        await self._request(f"{path}/status", "PATCH", {"status": status})

    async def _renew_lease(self) -> None:
        if time.monotonic() < self._renew_at:
            return
        self._renew_at = time.monotonic() + self._clock.real(settings.LEASE_RENEWAL)
        name = self._host.name
        spec = {"holderIdentity": name, "leaseDurationSeconds": 40}
        spec |= {"renewTime": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ}"}
        response = await self._request(f"{_LEASES}/{name}", "PATCH", {"spec": spec})
        if response and response.status == 404:
            lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": name}}
            await self._request(_LEASES, "POST", {**lease, "spec": spec})

    async def _sync_mirror_pods(self, existing: Mapping[str, dict[str, Any]]) -> None:
        """Update the mirror pods of the static pods. ``existing`` has the Node's pods by name."""
        host = self._host
        for pod in host.static_pods():
            name = f"{pod['metadata']['name']}-{host.name}"
            mirror, annotations = existing.get(name), pod["metadata"].get("annotations", {})
            if mirror is None or not annotations.items() <= (mirror["metadata"].get("annotations") or {}).items():
                if not await self._create_mirror(pod, name, replace=mirror is not None):
                    continue
                mirror = {}
            status = _running_status(pod, host.address) | pod.get("status", {})
            if _summary(mirror) != _summary({"status": status}):
                await self._request(f"{_SYSTEM_PODS}/{name}/status", "PATCH", {"status": status})

    async def _create_mirror(self, pod: dict[str, Any], name: str, *, replace: bool) -> bool:
        host = self._host
        response = await self._request(f"/api/v1/nodes/{host.name}")
        if not response or response.status != 200:
            return False
        owner = {"apiVersion": "v1", "kind": "Node", "name": host.name, "uid": response.json()["metadata"]["uid"]}
        metadata = pod["metadata"] | {
            "name": name,
            "namespace": "kube-system",
            "annotations": pod["metadata"].get("annotations", {}) | {_MIRROR: pod["metadata"]["name"]},
            "ownerReferences": [owner | {"controller": True}],
        }
        tolerations = [{"operator": "Exists", "effect": "NoExecute"}]
        spec = pod["spec"] | {"nodeName": host.name, "hostNetwork": True, "tolerations": tolerations}
        if replace:
            await self._request(f"{_SYSTEM_PODS}/{name}", "DELETE", {"gracePeriodSeconds": 0})
        mirror = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        created = await self._request(_SYSTEM_PODS, "POST", mirror)
        return created is not None and created.status == 201

    async def _request(self, path: str, method: str = "GET", body: object = None) -> Response | None:
        assert self._client  # noqa: S101 - every caller has a token or a certificate
        patch_type = {"content-type": "application/strategic-merge-patch+json"} if method == "PATCH" else {}
        options: dict[str, Any] = {"method": method, "body": body, "headers": patch_type | self._headers}
        for host, port in self._host.servers():
            with contextlib.suppress(OSError, TimeoutError):
                return await self._client.request(host, port, path, server_name=self._host.server_name(), **options)
        return None


def _is_ready(pod: dict[str, Any]) -> bool:
    """Return whether a pod's status is running and ready. The pods of an unreachable Node are marked not ready."""
    status = pod.get("status", {})
    conditions = {condition["type"]: condition["status"] for condition in status.get("conditions", ())}
    return status.get("phase") == "Running" and conditions.get("Ready") == "True"


def _summary(pod: dict[str, Any]) -> tuple[bool, list[str | None]]:
    """Return the parts of a static pod's status that can change: readiness and container IDs."""
    return _is_ready(pod), [
        container.get("containerID") for container in pod.get("status", {}).get("containerStatuses", ())
    ]


def _crashing_status(pod: dict[str, Any], address: str) -> dict[str, Any]:
    status = _running_status(pod, address)
    for condition in status["conditions"]:
        if condition["type"] in ("ContainersReady", "Ready"):
            condition["status"] = "False"
    for container in status["containerStatuses"]:
        container.update(ready=False, state={"waiting": {"reason": "CrashLoopBackOff"}})
    return status


def _running_status(pod: dict[str, Any], address: str) -> dict[str, Any]:
    now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
    kinds = ("Initialized", "ContainersReady", "Ready", "PodScheduled")
    states = [
        {
            "name": container["name"],
            "image": container["image"],
            "imageID": "",
            "ready": True,
            "restartCount": 0,
            "state": {"running": {"startedAt": now}},
        }
        for container in pod["spec"]["containers"]
    ]
    return {
        "phase": "Running",
        "hostIP": address,
        # The lab has no pod network. An API server that connects to a pod without an owner reaches its machine.
        **({} if pod["metadata"].get("ownerReferences") else {"podIP": address}),
        "startTime": now,
        "conditions": [{"type": kind, "status": "True", "lastTransitionTime": now} for kind in kinds],
        "containerStatuses": states,
    }


def _signing_request(name: str, key: ec.EllipticCurvePrivateKey) -> bytes:
    subject = [
        x509.NameAttribute(NameOID.ORGANIZATION_NAME, "system:nodes"),
        x509.NameAttribute(NameOID.COMMON_NAME, f"system:node:{name}", _validate=False),  # Go allows any length
    ]
    request = x509.CertificateSigningRequestBuilder().subject_name(x509.Name(subject)).sign(key, hashes.SHA256())
    return request.public_bytes(serialization.Encoding.PEM)
