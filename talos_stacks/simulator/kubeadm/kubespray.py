"""What Kubespray adds to a kubeadm cluster with stacked etcd, after its roles in kubernetes/ and network_plugin/."""

import base64
import hashlib
import json
import re
from pathlib import Path
from typing import Any

from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.kubeadm.control_plane import KubeadmControlPlane
from talos_stacks.simulator.kubeadm.objects import API_ADDRESS

_CONFIG_MAPS = "/api/v1/namespaces/kube-system/configmaps"


def write_files(root: Path, token: str) -> None:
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
    (kubernetes / "kubescheduler-config.yaml").write_text(json.dumps(scheduler))
    key = {"name": "key", "secret": base64.b64encode(hashlib.sha256(token.encode()).digest()).decode()}
    encryption = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["secrets"], "providers": [{"secretbox": {"keys": [key]}}, {"identity": {}}]}],
    }
    file = kubernetes / "ssl/secrets_encryption.yaml"
    file.touch(mode=0o600)
    file.write_text(json.dumps(encryption))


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
    config_map = {"metadata": {"name": API_ADDRESS}, "data": address}
    responses.append(await control_plane.call(_CONFIG_MAPS, "POST", config_map))
    if any(response is None or response.status not in (200, 201) for response in responses):
        raise LabError("the kubeadm cluster did not accept the address of Kubespray's local proxy")
