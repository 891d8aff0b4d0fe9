"""The certificates, keys and kubeconfigs that Talos writes for the control plane components."""

import base64
import json
import shutil
from collections.abc import Mapping
from pathlib import Path

from talos_stacks.clients.talos.address_map import format_host_port
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.machinery.pki import CLIENT_AUTH, SERVER_AUTH
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.documents import Document, decode_ca, section
from talos_stacks.simulator.machine.pki import CertKeyPair

_SERVICE_NAMES = ("kubernetes", "kubernetes.default", "kubernetes.default.svc", "localhost", "127.0.0.1")


class ComponentFiles:
    """A folder of such files that only its owner can read."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def __call__(self, name: str) -> str:
        """Return the path of a file, for use in an argument."""
        return str(self._folder / name)

    def remove(self) -> None:
        """Delete the folder."""
        shutil.rmtree(self._folder, ignore_errors=True)

    def write(self, session: BootContext, hosts: list[str]) -> None:
        """Replace all files. ``hosts`` are the SANs of the API server certificate."""
        self.remove()
        self._folder.mkdir(parents=True, mode=0o700)
        settings = session.settings
        ca, cluster = settings.kubernetes_ca, settings.cluster
        front = decode_ca(cluster.get("aggregatorCA"))
        self._write_pair("ca", CertKeyPair(ca.crt, ca.key))
        self._write("accepted-cas.crt", settings.accepted_kubernetes_cas)
        self._write_pair("server", ca.issue("kube-apiserver", [SERVER_AUTH], hosts=[*_SERVICE_NAMES, *hosts]))
        kubelet = ca.issue("apiserver-kubelet-client", [CLIENT_AUTH], organization="system:masters")
        self._write_pair("kubelet-client", kubelet)
        self._write("front-ca.crt", front.crt)
        self._write_pair("front-client", front.issue("front-proxy-client", [CLIENT_AUTH]))
        issuing_key = base64.b64decode(str(section(cluster.get("serviceAccount")).get("key", "")))
        self._write("service-account.key", issuing_key)
        accepted_keys = [key.encode() for key in settings.accepted_token_keys]
        self._write("accepted-service-account.keys", b"\n".join([issuing_key, *accepted_keys]))
        for name in ("kube-controller-manager", "kube-scheduler"):
            pair = ca.issue(f"system:{name}", [CLIENT_AUTH])
            self._write(
                f"{name}.kubeconfig",
                json.dumps(_kubeconfig(session.address, settings.accepted_kubernetes_cas, pair)).encode(),
            )

    def encrypt(self, configuration: str) -> None:
        """Write the API server's EncryptionConfiguration, if there is one."""
        if configuration:
            self._write("encryption.json", configuration.encode())

    def write_audit_policy(self, policy: Document) -> str:
        """Write the API server's audit policy, and return its path."""
        self._write("audit-policy.json", json.dumps(policy).encode())
        return self("audit-policy.json")

    def write_authentication(self, configuration: Document) -> str:
        """Write the API server's AuthenticationConfiguration, and return its path."""
        head = {"apiVersion": "apiserver.config.k8s.io/v1beta1", "kind": "AuthenticationConfiguration"}
        self._write("authentication.json", json.dumps({**configuration, **head}).encode())
        return self("authentication.json")

    def has(self, name: str) -> bool:
        """Return whether a file exists."""
        return (self._folder / name).exists()

    def _write_pair(self, name: str, pair: CertKeyPair) -> None:
        self._write(f"{name}.crt", pair.crt)
        self._write(f"{name}.key", pair.key)

    def _write(self, name: str, data: bytes) -> None:
        (self._folder / name).touch(mode=0o600)
        (self._folder / name).write_bytes(data)


def _kubeconfig(address: str, ca: bytes, pair: CertKeyPair) -> Mapping[str, object]:
    def encode(data: bytes) -> str:
        return base64.b64encode(data).decode()

    server = {
        "server": f"https://{format_host_port(address, KUBERNETES_API_PORT)}",
        "certificate-authority-data": encode(ca),
    }
    user = {"client-certificate-data": encode(pair.crt), "client-key-data": encode(pair.key)}
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "local", "cluster": server}],
        "users": [{"name": "local", "user": user}],
        "contexts": [{"name": "local", "context": {"cluster": "local", "user": "local"}}],
        "current-context": "local",
    }
