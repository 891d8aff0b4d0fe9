"""When a step of a Kubernetes upgrade is over, and when the next one may begin."""

from collections.abc import Sequence
from dataclasses import replace

from talos_stacks.clients.kubernetes import nodes
from talos_stacks.clients.talos import Credentials, vip
from talos_stacks.clients.talos.conditions import KUBELET as KUBELET_HEALTHY
from talos_stacks.clients.talos.conditions import SERVES, Unmet, first_unmet
from talos_stacks.clients.talos.kubernetes_images import API_SERVER, KUBELET, PROXY, SCHEDULER, Component, tag
from talos_stacks.clients.talos.polling import Patience, wait
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.lifecycle.kubernetes_upgrade.spec import Member
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.versions import read_version

_VARIANTS = ("-fat", "-slim")
"""Kubelet images that are built in another way, and run the same version."""


class Gates:
    """Asks one machine, and Kubernetes through a control plane that is ready. Raises what the clients raise."""

    def __init__(
        self, control_planes: Sequence[Member], credentials: Credentials, fleet: Fleet, patience: Patience
    ) -> None:
        """Ask nobody yet."""
        self._credentials = credentials
        self._machines = [plane.machine for plane in control_planes]
        self._fleet = fleet
        self._patience = patience

    async def others_serve(self, member: Member) -> None:
        """Wait until the API of every other control plane is ready, as this machine's own may go. Raises NotReady."""
        if member.is_control_plane:
            others = [machine for machine in self._machines if machine != member.machine]
            await wait([(machine, SERVES) for machine in others], self._credentials, patience=self._patience)

    async def hand_off_vip(self, member: Member, component: Component) -> None:
        """Move the VIP to another control plane if this step restarts the API server.

        Talos also restarts it for a new scheduler image: its pod carries the version of the scheduler's configuration.
        """
        if component in (API_SERVER, SCHEDULER) and len(self._machines) > 1:
            await vip.hand_off(self._fleet, member.machine, self._patience)

    async def unmet(self, member: Member, component: Component, image: str) -> Unmet | None:
        """Say what is missing until a machine runs a component with an image: all of it looked at anew."""
        waiting_for = f"{component.name} {tag(image)}"
        if component is PROXY:
            return None  # its pods come with the manifests
        running = await (await self._fleet.client(member.machine)).component(component)
        if running.image != image:
            cure = f"`talosctl -n {member.machine.address} dmesg` says what it does with its configuration"
            return Unmet(f"it is still to run {tag(running.image)}", cure, waiting_for)
        if component is KUBELET and (unmet := await self._kubelet(member, image)):
            return replace(unmet, waiting_for=waiting_for)
        if member.is_control_plane and (unmet := await first_unmet(self._fleet, member.machine, SERVES)):
            return replace(unmet, waiting_for=waiting_for)
        return None

    async def _kubelet(self, member: Member, image: str) -> Unmet | None:
        if unmet := await KUBELET_HEALTHY.unmet(self._fleet, member.machine):
            return unmet
        machine, version = member.machine, _version(image)
        cure = f"`kubectl describe node {machine.name}` and `talosctl -n {machine.address} logs kubelet` say why"
        api = await ready_api(self._fleet, self._machines, machine, self._patience)
        node = await nodes.node_at(api, machine.address, machine.name)
        if node is None:
            return Unmet("Kubernetes has no Node of it", cure)
        if version and node.kubelet != version:
            return Unmet(f"its Node says {node.kubelet or 'nothing'}", cure)
        return None if node.ready else Unmet("its Node is not ready", cure)


def _version(image: str) -> str:
    """Return the version that a Node says of a kubelet's image; empty where the tag is none."""
    found = tag(image)
    for variant in _VARIANTS:
        found = found.removesuffix(variant)
    return found if read_version(found) else ""
