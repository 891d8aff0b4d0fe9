"""A kubelet without containers: it joins by token as a real one, keeps its Node, and says that its pods run."""

import asyncio
import base64
import contextlib
import time
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.machine import durations
from talos_stacks.simulator.machine.http import Answer, Client
from talos_stacks.simulator.machine.kubernetes.cloud_controller import CloudController
from talos_stacks.simulator.machine.kubernetes.host import Host
from talos_stacks.simulator.machine.pki import Pair, client_context, issued_by

_BEAT = 1.0  # real seconds between two looks: the API server keeps real time
_REPORT = 4.0
"""Real seconds after which it says again that it lives. Each time is a write to every member of etcd."""
_JSON = {"content-type": "application/json"}
_MERGE = {"content-type": "application/strategic-merge-patch+json"}
_SIGNER = "kubernetes.io/kube-apiserver-client-kubelet"
_REQUESTS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
_SYSTEM_PODS = "/api/v1/namespaces/kube-system/pods"
_ROLE = "node-role.kubernetes.io/"
_ROOM = {"cpu": "4", "memory": "8Gi", "pods": "110"}
_MIRROR = "kubernetes.io/config.mirror"


class PodlessKubelet:
    """Owns the certificate that it was given. Its pods are what the API server says, and nothing else."""

    def __init__(self, host: Host, clock: Clock, controller: CloudController | None = None) -> None:
        """Nothing runs yet; ``controller`` is the one pod that does something."""
        self._host, self._clock, self._controller = host, clock, controller
        self.running = self.joined = False
        self._started = ""
        self._client: Client | None = None
        self._pair: Pair | None = None
        self._headers: dict[str, str] = {}
        self._reported: dict[str, Any] = {}
        self._report_at = 0.0
        self._has_network = False  # a pod has brought one, as Cilium's does

    @property
    def ready(self) -> bool:
        """Whether it has joined and there is a network for pods."""
        return self.joined and (self._host.ready or self._has_network)

    @property
    def certificate(self) -> bytes:
        """Its client certificate, which it keeps through restarts while its machine accepts the CA."""
        return self._pair.crt if self._pair else b""

    async def run(self) -> None:
        """Start, join, and keep Node and pods up, until cancelled."""
        await self._clock.sleep(durations.KUBELET)
        self.running, self._started = True, f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
        if self._pair and not issued_by(self._pair.crt, self._host.authority):
            self._pair = None
        self._client = Client(client_context(self._host.authority, self._pair)) if self._pair else None
        self._headers = {}
        while True:
            if self._client is None:
                await self._bootstrap()
            elif await self._register():
                if not self.joined:
                    await self._host.mark()
                    self.joined = True
                    self._host.joined()
                await self._beat()
            await asyncio.sleep(_BEAT if self.joined else 0.3)

    def cut(self) -> None:
        """It runs no more; its certificate is on the disk."""
        self.running = self.joined = False
        if self._client:
            self._client.close()

    def stop(self) -> None:
        """It runs no more, and asks for another certificate when it starts again."""
        self.cut()
        self._pair = None

    async def _bootstrap(self) -> None:
        """Ask for a certificate with the bootstrap token; the controller manager approves and signs it."""
        authority = self._host.authority
        self._client = client = Client(client_context(authority))
        self._headers = {"authorization": f"Bearer {self._host.token}"}
        key = ec.generate_private_key(ec.SECP256R1())
        wanted = {
            "apiVersion": "certificates.k8s.io/v1",
            "kind": "CertificateSigningRequest",
            "metadata": {"generateName": "node-csr-"},
            "spec": {
                "request": base64.b64encode(_request(self._host.name, key)).decode(),
                "signerName": _SIGNER,
                "usages": ["digital signature", "client auth"],
            },
        }
        certificate, made = "", await self._ask(_REQUESTS, "POST", wanted)
        if made and made.status == 201:
            path = f"{_REQUESTS}/{made.json()['metadata']['name']}"
            for _ in range(50):
                found = await self._ask(path)
                if found and found.status == 200:  # another API server may not know it yet
                    certificate = found.json()["status"].get("certificate", "")
                if certificate:
                    break
                await asyncio.sleep(0.2)
        client.close()
        self._client, self._headers = None, {}
        if certificate:
            pem = key.private_bytes(
                serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
            )
            self._pair = Pair(base64.b64decode(certificate), pem)
            self._client = Client(client_context(authority, self._pair))

    async def _register(self) -> bool:
        """Make the Node if it is not there, and say how it is if that is new or due; false where nobody takes it."""
        node = self._own_node()
        path = f"/api/v1/nodes/{self._host.name}"
        status = node["status"] | {"conditions": [self._condition()], "capacity": _ROOM, "allocatable": _ROOM}
        if self.joined and status == self._reported and time.monotonic() < self._report_at:
            return True
        answer = await self._ask(f"{path}/status", "PATCH", {"status": status}, _MERGE)
        if answer and answer.status == 404:
            answer = await self._ask("/api/v1/nodes", "POST", node | {"status": status})
        if answer is None or answer.status not in (200, 201):
            return False
        self._reported, self._report_at = status, time.monotonic() + _REPORT
        await self._renew()
        return True

    def _own_node(self) -> dict[str, Any]:
        """The Node as a kubelet may make it: the labels of roles are an administrator's."""
        node = self._host.node()
        labels = {key: value for key, value in node["metadata"]["labels"].items() if not key.startswith(_ROLE)}
        return node | {"metadata": {"name": self._host.name, "labels": labels}}

    def _condition(self) -> dict[str, str]:
        """The lease says that it lives: a new time in here would be written to etcd and sent to every watcher."""
        ready = self._host.ready or self._has_network
        reason = "KubeletReady" if ready else "KubeletNotReady"
        return {"type": "Ready", "status": str(ready), "reason": reason, "lastHeartbeatTime": self._started}

    async def _beat(self) -> None:
        # From the API server's cache, as a watch would have them: any other list asks etcd.
        listed = await self._ask(f"/api/v1/pods?resourceVersion=0&fieldSelector=spec.nodeName={self._host.name}")
        pods = listed.json().get("items", []) if listed and listed.status == 200 else []
        for pod in pods:
            metadata = pod["metadata"]
            path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}"
            if metadata.get("deletionTimestamp"):
                await self._ask(path, "DELETE", {"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}})
                continue
            self._has_network = self._has_network or _brings_network(pod)
            if not _is_ready(pod) and _MIRROR not in (metadata.get("annotations") or {}):
                await self._ask(f"{path}/status", "PATCH", {"status": _running(pod, self._host.address)}, _MERGE)
        if listed and listed.status == 200:
            await self._mirror({pod["metadata"]["name"]: pod for pod in pods})
        if self._controller:
            await self._controller.look(pods, self._ask, network=self.ready)

    async def _renew(self) -> None:
        name = self._host.name
        spec = {"holderIdentity": name, "leaseDurationSeconds": 40}
        spec |= {"renewTime": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ}"}
        answer = await self._ask(f"{_LEASES}/{name}", "PATCH", {"spec": spec}, _MERGE)
        if answer and answer.status == 404:
            lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": name}}
            await self._ask(_LEASES, "POST", {**lease, "spec": spec})

    async def _mirror(self, there: Mapping[str, dict[str, Any]]) -> None:
        """Keep the mirror pods of the static pods up to date; ``there`` has the Node's pods by name."""
        host = self._host
        for pod in host.static_pods():
            name = f"{pod['metadata']['name']}-{host.name}"
            shown, annotations = there.get(name), pod["metadata"].get("annotations", {})
            if shown is None or not annotations.items() <= (shown["metadata"].get("annotations") or {}).items():
                if not await self._create_mirror(pod, name, replace=shown is not None):
                    continue
                shown = {}
            status = _running(pod, host.address) | pod.get("status", {})
            if _summary(shown) != _summary({"status": status}):
                await self._ask(f"{_SYSTEM_PODS}/{name}/status", "PATCH", {"status": status}, _MERGE)

    async def _create_mirror(self, pod: dict[str, Any], name: str, *, replace: bool) -> bool:
        host = self._host
        found = await self._ask(f"/api/v1/nodes/{host.name}")
        if not found or found.status != 200:
            return False
        owner = {"apiVersion": "v1", "kind": "Node", "name": host.name, "uid": found.json()["metadata"]["uid"]}
        metadata = pod["metadata"] | {
            "name": name,
            "namespace": "kube-system",
            "annotations": pod["metadata"].get("annotations", {}) | {_MIRROR: pod["metadata"]["name"]},
            "ownerReferences": [owner | {"controller": True}],
        }
        tolerations = [{"operator": "Exists", "effect": "NoExecute"}]
        spec = pod["spec"] | {"nodeName": host.name, "hostNetwork": True, "tolerations": tolerations}
        if replace:
            await self._ask(f"{_SYSTEM_PODS}/{name}", "DELETE", {"gracePeriodSeconds": 0})
        mirror = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        made = await self._ask(_SYSTEM_PODS, "POST", mirror)
        return made is not None and made.status == 201

    async def _ask(
        self, path: str, method: str = "GET", body: object = None, headers: dict[str, str] | None = None
    ) -> Answer | None:
        assert self._client  # noqa: S101 - asked with a token or a certificate only
        how: dict[str, Any] = {"method": method, "body": body, "headers": {**(headers or _JSON), **self._headers}}
        for host, port in self._host.servers():
            with contextlib.suppress(OSError, TimeoutError):
                return await self._client.ask(host, port, path, known_as=self._host.known_as(), **how)
        return None


def _is_ready(pod: dict[str, Any]) -> bool:
    """Whether the API server knows that a pod runs: it calls the pods of a Node that was silent not ready."""
    status = pod.get("status", {})
    conditions = {each["type"]: each["status"] for each in status.get("conditions", ())}
    return status.get("phase") == "Running" and conditions.get("Ready") == "True"


def _summary(pod: dict[str, Any]) -> tuple[bool, list[str | None]]:
    """What can change in the status of a static pod: its readiness and its containers."""
    return _is_ready(pod), [each.get("containerID") for each in pod.get("status", {}).get("containerStatuses", ())]


def _brings_network(pod: dict[str, Any]) -> bool:
    """Whether a pod writes where the container runtime looks for the configuration of a network plugin."""
    paths = (volume.get("hostPath", {}).get("path", "") for volume in pod["spec"].get("volumes", ()))
    return any(path.startswith("/etc/cni") for path in paths)


def _running(pod: dict[str, Any], address: str) -> dict[str, Any]:
    now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
    kinds = ("Initialized", "ContainersReady", "Ready", "PodScheduled")
    states = [
        {
            "name": each["name"],
            "image": each["image"],
            "imageID": "",
            "ready": True,
            "restartCount": 0,
            "state": {"running": {"startedAt": now}},
        }
        for each in pod["spec"]["containers"]
    ]
    return {
        "phase": "Running",
        "hostIP": address,
        "startTime": now,
        "conditions": [{"type": kind, "status": "True"} for kind in kinds],
        "containerStatuses": states,
    }


def _request(name: str, key: ec.EllipticCurvePrivateKey) -> bytes:
    subject = [
        x509.NameAttribute(NameOID.ORGANIZATION_NAME, "system:nodes"),
        x509.NameAttribute(NameOID.COMMON_NAME, f"system:node:{name}"),
    ]
    request = x509.CertificateSigningRequestBuilder().subject_name(x509.Name(subject)).sign(key, hashes.SHA256())
    return request.public_bytes(serialization.Encoding.PEM)
