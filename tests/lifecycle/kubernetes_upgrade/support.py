"""A simulated cluster for Kubernetes upgrades."""

import itertools
from typing import Any

import pytest

from talos_stacks.clients import talos
from talos_stacks.clients.talos.machine_config import COMPONENTS, KUBELET, images
from talos_stacks.lifecycle.kubernetes_upgrade.run import upgrade_kubernetes
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget, NodeImages
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.machinery.releases.compatibility import DEFAULT_KUBERNETES
from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi
from tests.simulator.machine.lab import Lab

PLANES = ("cp1", "cp2", "cp3")
MACHINES = (*PLANES, "w1")
_patches = itertools.count(DEFAULT_KUBERNETES.patch + 1)


class KubernetesUpgrade:
    """An upgrade of the whole cluster to a version that no earlier test has used."""

    def __init__(self, lab: Lab, version: str = "", timeout: float = 30.0) -> None:
        self.lab = lab
        self.version = version or f"{DEFAULT_KUBERNETES.contract}.{next(_patches)}"
        self.messages: list[str] = []
        self.kubernetes = KubernetesTarget(
            self.version, tuple(map(self._member, MACHINES)), timeout, cluster_exists=True
        )
        self.changes: list[tuple[str, str]] = []

    def _member(self, name: str) -> NodeImages:
        components = COMPONENTS if name in PLANES else (KUBELET,)
        images = {component.name: f"registry.k8s.io/{component.name}:{self.version}" for component in components}
        images["kubelet"] = f"ghcr.io/siderolabs/kubelet:{self.version}"
        return NodeImages(NodeRef(name, self.lab.named(name).hardware.address), name in PLANES, images)

    async def run(self, *, adopt: bool = False) -> None:
        """Run the upgrade, and record each image change in ``changes``."""
        apply, names = talos.Client.apply, {self.lab.named(name).hardware.address: name for name in MACHINES}

        async def recording_apply(client: talos.Client, configuration: str, **options: Any) -> Any:
            before, after = images(await client.machine_configuration()), images(configuration)
            self.changes += [(key, names[client.address]) for key in after if after[key] != before[key]]
            return await apply(client, configuration, **options)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(talos.Client, "apply", recording_apply)
            await upgrade_kubernetes(self.kubernetes, self.lab.credentials(), self.messages.append, adopt=adopt)

    def running(self) -> set[str]:
        """Return the versions in the nodes' machine configs."""
        texts = [str(self.lab.named(name).session.text) for name in MACHINES]  # type: ignore[union-attr]
        return {image.rpartition(":")[2] for text in texts for image in images(text).values()}


async def api(lab: Lab) -> KubeApi:
    server = next(node.session.kubeapi for node in map(lab.named, PLANES) if node.session)
    assert isinstance(server, KubeApi)
    return server
