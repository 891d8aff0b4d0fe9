"""Read kubeadm's static pod manifests, and adapt their commands to run without containers."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from typing import Any

import yaml

ETCD = "etcd"
_LOCAL = "127.0.0.1"


@dataclass(frozen=True)
class StaticPod:
    """One static pod. ``manifest`` is the Pod as kubeadm wrote it."""

    manifest: dict[str, Any] = field(repr=False)

    @property
    def name(self) -> str:
        """The component's name."""
        return str(self.manifest["metadata"]["name"])

    @property
    def image(self) -> str:
        """The image, whose tag is the version."""
        return str(self._container["image"])

    def arguments(self, root: Path, address: str) -> Iterator[tuple[str, str]]:
        """Yield the command's arguments for a machine that has its files below ``root`` and a single address.

        That address replaces localhost, because all machines in a lab share one network and therefore one localhost.
        """
        for argument in self._container["command"][1:]:
            name, _, value = argument.removeprefix("--").partition("=")
            if name == "bind-address":
                value = address
            parts = value.replace(_LOCAL, address).split(",")
            yield name, ",".join(dict.fromkeys(self._host_path(root, part) for part in parts))
        if self.name == "kube-apiserver":
            yield "bind-address", address

    def _host_path(self, root: Path, value: str) -> str:
        """Translate a path in the container to the host path that is mounted there, below ``root``."""
        volumes = {volume["name"]: volume["hostPath"]["path"] for volume in self.manifest["spec"]["volumes"]}
        for mount in self._container["volumeMounts"]:
            if value.startswith("/") and PurePosixPath(value).is_relative_to(mount["mountPath"]):
                relative = PurePosixPath(value).relative_to(mount["mountPath"])
                return str(root / volumes[mount["name"]].lstrip("/") / relative)
        return value

    @property
    def _container(self) -> dict[str, Any]:
        container: dict[str, Any] = self.manifest["spec"]["containers"][0]
        return container


def read(root: Path) -> dict[str, StaticPod]:
    """Return the static pods of the machine whose files are below ``root``, by name."""
    pods = (StaticPod(yaml.safe_load(path.read_text())) for path in (root / "etc/kubernetes/manifests").glob("*.yaml"))
    return {pod.name: pod for pod in pods}
