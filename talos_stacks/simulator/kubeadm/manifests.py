"""Static pods as kubeadm wrote them, and what becomes of their commands without containers."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from typing import Any

import yaml

ETCD = "etcd"
_LOCAL = "127.0.0.1"
_CLIENT = "apiserver-etcd-client"


@dataclass(frozen=True)
class StaticPod:
    """One manifest. ``manifest`` is the pod as it is written."""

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
        """Yield the arguments of the command, for a machine that has its files below ``root`` and one address only.

        Its own localhost is that address: all machines of a lab share one network, and so one localhost.
        """
        for word in self._container["command"][1:]:
            name, _, value = word.removeprefix("--").partition("=")
            parts = value.replace(_LOCAL, address).split(",")
            yield name, ",".join(dict.fromkeys(self._below(root, part) for part in parts))
        if self.name == "kube-apiserver":
            yield "bind-address", address

    def _below(self, root: Path, value: str) -> str:
        """Where a file of the container is: on the machine, at the path that is mounted there."""
        volumes = {volume["name"]: volume["hostPath"]["path"] for volume in self.manifest["spec"]["volumes"]}
        for mount in self._container["volumeMounts"]:
            if value.startswith("/") and PurePosixPath(value).is_relative_to(mount["mountPath"]):
                inside = PurePosixPath(value).relative_to(mount["mountPath"])
                return str(root / volumes[mount["name"]].lstrip("/") / inside)
        return value

    @property
    def _container(self) -> dict[str, Any]:
        found: dict[str, Any] = self.manifest["spec"]["containers"][0]
        return found


def read(root: Path) -> dict[str, StaticPod]:
    """Return the static pods of the machine whose files are below ``root``, by name."""
    pods = (StaticPod(yaml.safe_load(path.read_text())) for path in (root / "etc/kubernetes/manifests").glob("*.yaml"))
    return {pod.name: pod for pod in pods}
