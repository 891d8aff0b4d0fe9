"""Write the files and objects of a new cluster: with phases of the real kubeadm, and as Kubespray adds to them."""

import asyncio
import base64
import hashlib
import json
import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.kubeadm.control_plane import KubeadmControlPlane
from talos_stacks.simulator.kubeadm.description import ClusterSpec, NodeSpec
from talos_stacks.simulator.machine.kubernetes.manifests import group_binding

_ADMINISTRATORS = "kubeadm:cluster-admins"
_PLUGIN = "network-plugin"
_API_ADDRESS = "kubernetes-services-endpoint"
"""The optional ConfigMap from which the plugin, like Calico, takes the address of the API."""

_CONFIG_MAPS = "/api/v1/namespaces/kube-system/configmaps"

_SHARED = ("ca", "front-proxy-ca", "etcd/ca", "sa")
"""The key pairs that all control plane nodes share."""

_SUPER_ADMIN = "super-admin.conf"


def objects() -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield API path and object of the role binding for ``admin.conf`` (from ``kubeadm init``) and of a CNI plugin."""
    binding = group_binding(_ADMINISTRATORS, "cluster-admin", _ADMINISTRATORS)
    yield "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding
    labels = {"k8s-app": _PLUGIN}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": _cni_pod_spec()}}
    plugin = {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": _PLUGIN}, "spec": spec}
    yield "/apis/apps/v1/namespaces/kube-system/daemonsets", plugin


def _cni_pod_spec() -> dict[str, Any]:
    """Return a pod spec that runs on every Node, ready or not, and mounts the CNI configuration directory."""
    return {
        "hostNetwork": True,
        "priorityClassName": "system-node-critical",
        "tolerations": [{"operator": "Exists"}],
        "containers": [
            {
                "name": _PLUGIN,
                "image": f"registry.example.com/{_PLUGIN}:v1",
                "envFrom": [{"configMapRef": {"name": _API_ADDRESS, "optional": True}}],
                "volumeMounts": [{"name": "cni", "mountPath": "/host/etc/cni/net.d"}],
            }
        ],
        "volumes": [{"name": "cni", "hostPath": {"path": "/etc/cni/net.d", "type": "DirectoryOrCreate"}}],
    }


def _write_files(root: Path, token: str) -> None:
    """Link a control plane node's PKI folder, and write the files that Kubespray's flags refer to.

    The encryption key is derived from the cluster's random ``token``, so that all nodes get the same one.
    """
    kubernetes = root / "etc/kubernetes"
    (kubernetes / "ssl").mkdir(parents=True, mode=0o700, exist_ok=True)
    if not (kubernetes / "pki").is_symlink():
        (kubernetes / "pki").symlink_to("ssl")
    scheduler = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "clientConnection": {"kubeconfig": str(kubernetes / "scheduler.conf")},
    }
    (kubernetes / "kubescheduler-config.yaml").write_text(json.dumps(scheduler), encoding="utf-8")
    key = {"name": "key", "secret": base64.b64encode(hashlib.sha256(token.encode()).digest()).decode()}
    encryption = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["secrets"], "providers": [{"secretbox": {"keys": [key]}}, {"identity": {}}]}],
    }
    file = kubernetes / "ssl/secrets_encryption.yaml"
    file.touch(mode=0o600)
    file.write_text(json.dumps(encryption), encoding="utf-8")


def local_proxy() -> dict[str, Any]:
    """Return the static pod that forwards a worker's 127.0.0.1:6443 to the control plane nodes."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "nginx-proxy", "labels": {"k8s-app": "kube-nginx"}},
        "spec": {"containers": [{"name": "nginx-proxy", "image": "docker.io/library/nginx:alpine"}]},
    }


async def use_local_proxy(control_plane: KubeadmControlPlane) -> None:
    """Point kube-proxy and the CNI plugin at the local proxy. Raises LabError."""
    path = f"{_CONFIG_MAPS}/kube-proxy"
    kube_proxy = await control_plane.call(path)
    responses = []
    if kube_proxy is None or kube_proxy.status != 404:  # the ClusterConfiguration can disable kube-proxy
        responses.append(kube_proxy)
    if kube_proxy and kube_proxy.status == 200:
        server = f"server: https://127.0.0.1:{KUBERNETES_API_PORT}"
        kubeconfig = re.sub("server: .*", server, kube_proxy.json()["data"]["kubeconfig.conf"])
        responses.append(await control_plane.call(path, "PATCH", {"data": {"kubeconfig.conf": kubeconfig}}))
    address = {"KUBERNETES_SERVICE_HOST": "localhost", "KUBERNETES_SERVICE_PORT": str(KUBERNETES_API_PORT)}
    config_map = {"metadata": {"name": _API_ADDRESS}, "data": address}
    responses.append(await control_plane.call(_CONFIG_MAPS, "POST", config_map))
    if any(response is None or response.status not in (200, 201) for response in responses):
        raise LabError("the kubeadm cluster did not accept the address of Kubespray's local proxy")


class KubeadmError(LabError):
    """The kubeadm cluster failed to start. For a failed phase, the message includes kubeadm's output."""


class Kubeadm:
    """Runs kubeadm for one cluster. It writes only below ``root``, the folder that is a machine's ``/``."""

    def __init__(self, program: Path, description: ClusterSpec, token: str) -> None:
        self._program, self._spec, self._token = program, description, token

    async def write(self, node: NodeSpec, root: Path, first: Path | None) -> None:
        """Write the PKI, kubeconfigs and manifests of a control plane node.

        ``first`` is the root of the first node, whose CAs are copied. For the first node itself it is None, and the CAs
        and keys come from ``certificatesDir`` or are generated.
        """
        kubernetes = root / "etc/kubernetes"
        pki, manifests = kubernetes / "pki", kubernetes / "manifests"
        if self._spec.is_kubespray:
            _write_files(root, self._token)
        for folder in (pki / "etcd", manifests, root / "var/lib/etcd"):
            folder.mkdir(parents=True, mode=0o700, exist_ok=True)
        if shared := first / "etc/kubernetes/pki" if first else self._spec.ca_folder:
            for name in _SHARED:
                for suffix in ("crt", "key") if name != "sa" else ("pub", "key"):
                    shutil.copy2(shared / f"{name}.{suffix}", pki / f"{name}.{suffix}")
        certs_config = self._write_configuration(node, root, "certificates", str(pki))
        await self._phase("certs", "all", config=certs_config)
        await self._phase("kubeconfig", "all", config=certs_config, kubeconfig_dir=str(kubernetes))
        if first:
            (kubernetes / _SUPER_ADMIN).unlink()  # only the first node has this file
        manifests_config = self._write_configuration(node, root, "manifests")
        for phase in (("control-plane", "all"), ("etcd", "local")):
            await self._phase(*phase, config=manifests_config, dry_run="true", dry_run_dir=manifests)

    async def create_bootstrap_token(self, node: NodeSpec, root: Path) -> None:
        await self._admin_phase(node, root, "bootstrap-token")

    async def install_addons(self, node: NodeSpec, root: Path) -> None:
        """Upload the configuration and install CoreDNS and kube-proxy. The Node must exist."""
        await self._admin_phase(node, root, "upload-config", "all")
        await self._admin_phase(node, root, "addon", "all")

    async def _admin_phase(self, node: NodeSpec, root: Path, *phase: str) -> None:
        files = [root / "etc/kubernetes" / name for name in (_SUPER_ADMIN, "admin.conf")]
        kubeconfig = next(str(file) for file in files if file.exists())
        await self._phase(*phase, config=self._write_configuration(node, root, "manifests"), kubeconfig=kubeconfig)

    def _write_configuration(self, node: NodeSpec, root: Path, name: str, *certificates: str) -> str:
        file = root / f"{name}.yaml"
        file.touch(mode=0o600)
        file.write_text(self._spec.documents(node, self._token, *certificates), encoding="utf-8")
        return str(file)

    async def _phase(self, *phase: str, dry_run_dir: Path | None = None, **options: str) -> None:
        flags = [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]
        process = await asyncio.create_subprocess_exec(
            *(str(self._program), "init", "phase", *phase, *flags),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.DEVNULL,  # contains the token
            stderr=asyncio.subprocess.PIPE,
            env=os.environ | ({"KUBEADM_INIT_DRYRUN_DIR": str(dry_run_dir)} if dry_run_dir else {}),
        )
        _, stderr = await process.communicate()
        if process.returncode:
            raise KubeadmError(f"kubeadm init phase {' '.join(phase)}: {stderr.decode(errors='replace').strip()}")
