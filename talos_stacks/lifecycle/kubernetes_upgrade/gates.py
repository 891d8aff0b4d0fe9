"""Health gates before and after each step of a Kubernetes upgrade."""

from collections.abc import Sequence
from dataclasses import replace

from talos_stacks.clients.kubernetes import nodes
from talos_stacks.clients.talos.kubernetes_images import KUBELET, PROXY, Component, tag
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.lifecycle.health import vip
from talos_stacks.lifecycle.health.conditions import KUBELET as KUBELET_HEALTHY
from talos_stacks.lifecycle.health.conditions import RUNS_KUBERNETES, Unmet, first_unmet
from talos_stacks.lifecycle.health.polling import WaitOptions, wait
from talos_stacks.lifecycle.kubernetes_upgrade.spec import NodeImages
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.machineconfig.impact import effect_of_image
from talos_stacks.machinery.releases.versions import KUBELET_VARIANTS, read_version


class Gates:
    """Checks a node through the Talos API and through a ready API server. Client errors propagate."""

    def __init__(
        self, control_planes: Sequence[NodeImages], client_pool: ClientPool, wait_options: WaitOptions
    ) -> None:
        self._machines = [member.machine for member in control_planes]
        self._client_pool = client_pool
        self._wait_options = wait_options

    async def wait_for_other_api_servers(self, member: NodeImages) -> None:
        """Wait until all other API servers are ready, because this one may restart. Raises NotReady."""
        if member.is_control_plane:
            checks = [(machine, RUNS_KUBERNETES) for machine in self._peers(member)]
            await wait(checks, self._client_pool.credentials, wait_options=self._wait_options)

    async def hand_off_vip(self, member: NodeImages, component: Component) -> None:
        """Move the VIP to another control plane if this step can restart the API server."""
        if (peers := self._peers(member)) and effect_of_image(component.path).can_restart_api_server:
            await vip.hand_off(self._client_pool, member.machine, self._wait_options, peers)

    async def unmet(self, member: NodeImages, component: Component, image: str) -> Unmet | None:
        """Return why the node does not run the component with this image yet, or None if it does."""
        waiting_for = f"{component.name} {tag(image)}"
        if component is PROXY:
            return None  # its DaemonSet is updated with the bootstrap manifests
        running = await (await self._client_pool.client(member.machine)).component(component)
        if running.image != image:
            hint = f"see `talosctl -n {member.machine.address} dmesg`"
            return Unmet(f"Talos still runs {tag(running.image)}", hint, waiting_for)
        if component is KUBELET and (unmet := await self._kubelet(member, image)):
            return replace(unmet, waiting_for=waiting_for)
        if member.is_control_plane and (unmet := await first_unmet(self._client_pool, member.machine, RUNS_KUBERNETES)):
            return replace(unmet, waiting_for=waiting_for)
        return None

    def _peers(self, member: NodeImages) -> list[NodeRef]:
        return [machine for machine in self._machines if machine != member.machine]

    async def _kubelet(self, member: NodeImages, image: str) -> Unmet | None:
        if unmet := await KUBELET_HEALTHY.unmet(self._client_pool, member.machine):
            return unmet
        machine, version = member.machine, _version(image)
        hint = f"see `kubectl describe node {machine.name}` and `talosctl -n {machine.address} logs kubelet`"
        api = await ready_api(self._client_pool, self._machines, machine, self._wait_options)
        node = await nodes.node_at(api, machine.address, machine.name)
        if node is None:
            return Unmet("its Node is not registered", hint)
        if version and node.kubelet != version:
            return Unmet(f"its Node reports {node.kubelet or 'no version'}", hint)
        return None if node.ready else Unmet("its Node is not ready", hint)


def _version(image: str) -> str:
    """Return the version that a Node reports for a kubelet image; empty if the tag is not a version."""
    version = tag(image)
    for variant in KUBELET_VARIANTS:
        version = version.removesuffix(variant)
    return version if read_version(version) else ""
