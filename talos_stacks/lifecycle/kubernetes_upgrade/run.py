"""Bringing the machines of a cluster to their Kubernetes: one component of one machine after the other."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import ApplyMode, Code, Credentials, TalosError
from talos_stacks.clients.talos.conditions import Unmet, in_maintenance
from talos_stacks.clients.talos.kubernetes_images import CONTROL_PLANE, KUBELET, Component, images, tag, with_image
from talos_stacks.clients.talos.polling import Patience, Report, all_of, label, saying, until_met
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.clients.talos.pulling import explain_failed_pull
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.kubernetes_upgrade.gates import Gates
from talos_stacks.lifecycle.kubernetes_upgrade.preflight import Checks
from talos_stacks.lifecycle.kubernetes_upgrade.spec import Kubernetes, Member
from talos_stacks.lifecycle.node.kubernetes_node import at_work


@dataclass(frozen=True)
class Configured:
    """A machine and the configuration that it runs with, a secret."""

    member: Member
    text: str

    @property
    def lacks(self) -> list[Component]:
        """The components that are configured with another image than they shall be."""
        found = images(self.text)
        return [each for each in (*CONTROL_PLANE, KUBELET) if self.member.images.get(each.name) != found.get(each.name)]


async def bring(kubernetes: Kubernetes, credentials: Credentials, report: Report, *, adopt: bool) -> None:
    """Bring the cluster to its Kubernetes. Raises Refused.

    Every step looks at the machine first and does what is left of it, so a run that was killed is gone through again.
    ``adopt``: machines that are all configured as wanted are taken as they are.
    """
    async with at_work(kubernetes.timeout, credentials, report) as (fleet, patience):
        await _Upgrade(kubernetes, credentials, fleet, patience).run(adopt=adopt)


class _Upgrade:
    """Owns the way of one cluster. A machine without a configuration joins with what is wanted, and is left out."""

    def __init__(self, kubernetes: Kubernetes, credentials: Credentials, fleet: Fleet, patience: Patience) -> None:
        self._kubernetes = kubernetes
        self._credentials = credentials
        self._fleet = fleet
        self._patience = patience

    async def run(self, *, adopt: bool) -> None:
        found = await self._all_configured()
        lacking = [each for each in found if each.lacks]
        if not found or (adopt and not lacking):
            return
        members = [each.member for each in found]
        planes = [member for member in members if member.is_control_plane]
        gates = Gates(planes, self._credentials, self._fleet, self._patience)
        if lacking:
            checks = Checks(self._kubernetes.version, members, self._credentials, self._fleet, self._patience)
            await checks.run({each.member.machine.name: each.text for each in found})
            await self._pull(lacking)
        for component in CONTROL_PLANE:
            for plane in planes:
                await self._change(plane, component, gates)
        for configured in found:
            await self._pull_kubelet_again(configured)
            await self._change(configured.member, KUBELET, gates)

    async def _all_configured(self) -> list[Configured]:
        """Ask all machines at once; raises one NotReady that names every one that does not say."""
        found = await all_of(self._configured(member) for member in self._kubernetes.in_order)
        return [each for each in found if each]

    async def _configured(self, member: Member) -> Configured | None:
        """Wait for what a machine is configured with; None for one that waits for its first configuration."""

        async def look() -> Configured | Unmet | None:
            try:
                text = await (await self._fleet.client(member.machine)).machine_configuration()
            except TalosError as error:
                if not await in_maintenance(self._fleet, member.machine):
                    return Unmet(error.message, error.cure, "it to say which Kubernetes it has")
                return None
            return Configured(member, text) if text else None

        return await until_met(member.machine, look, self._patience)

    async def _pull(self, lacking: Sequence[Configured]) -> None:
        """Have every machine pull what it will run; nothing is changed where one of them cannot."""
        results = await asyncio.gather(*(self._pulled(each) for each in lacking))
        if lines := [line for line in results if line]:
            cure = "see that the version exists and that machines reach the registry; nothing was changed"
            raise Refused("\n".join([*lines, cure]))

    async def _pulled(self, configured: Configured) -> str:
        machine = configured.member.machine
        for component in configured.lacks:
            image = configured.member.images.get(component.name, "")
            if component.name == "kube-proxy" or not image:
                continue  # a pod, whose image each Node's kubelet pulls
            try:
                await self._pull_image(configured.member, component)
            except TalosError as error:
                failure = await explain_failed_pull(self._fleet, machine, image, error)
                return f"{label(machine)}: {failure or f'cannot pull {image}: {error.message}'}"
        return ""

    async def _pull_kubelet_again(self, configured: Configured) -> None:
        """Make sure that the node still has the new kubelet image before Talos stops the old kubelet.

        Talos deletes that image when it has been unused for an hour. The next step waits for an unreachable node.
        """
        machine, image = configured.member.machine, configured.member.images.get(KUBELET.name)
        if not image or KUBELET not in configured.lacks:
            return
        try:
            await self._pull_image(configured.member, KUBELET)
        except TalosError as error:
            if failure := await explain_failed_pull(self._fleet, machine, image, error):
                raise Refused(f"{label(machine)}: {failure}; its kubelet is unchanged, and `up` resumes here") from None

    async def _pull_image(self, member: Member, component: Component) -> None:
        image = member.images[component.name]
        try:
            async with saying(self._patience.report, _after(f"{label(member.machine)}: still pulling {image}")):
                client = await self._fleet.client(member.machine)
                await client.pull_component(component, image, timeout=self._patience.timeout)
        except TalosError as error:
            if error.code is not Code.UNIMPLEMENTED:  # without this call, the node pulls when the component starts
                raise

    async def _change(self, member: Member, component: Component, gates: Gates) -> None:
        """Give a machine the image of a component where it has another one, and wait until it runs."""
        image = member.images.get(component.name)
        if not image:
            return  # its configuration switches it off

        async def look() -> Unmet | None:
            waiting_for = f"{component.name} {tag(image)}"
            try:
                client = await self._fleet.client(member.machine)
                text = await client.machine_configuration()
                if images(text).get(component.name) != image:
                    await gates.others_serve(member)
                    await gates.hand_off_vip(member, component)
                    self._patience.report(f"{label(member.machine)}: next: {component.name} {tag(image)}")
                    await client.apply(_patched(member, text, component, image), mode=ApplyMode.NO_REBOOT)
                return await gates.unmet(member, component, image)
            except TalosError as error:
                if error.code is Code.INVALID_ARGUMENT:
                    raise
                return Unmet(error.message, error.cure, waiting_for)
            except KubernetesError as error:
                return Unmet(str(error), f"`talosctl -n {member.machine.address} containers -k`", waiting_for)

        await until_met(member.machine, look, self._patience)


def _after(line: str) -> Callable[[float], str]:
    return lambda waited: f"{line} after {waited:.0f} s"


def _patched(member: Member, text: str, component: Component, image: str) -> str:
    try:
        return with_image(text, component, image)
    except ValueError as error:
        cure = "Talos would choose one by itself: write the image into a patch, or let `talosctl upgrade-k8s` do it"
        raise Refused(f"{label(member.machine)}: {error}; {cure}") from None
