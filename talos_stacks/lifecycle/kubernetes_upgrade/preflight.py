"""What is asked before the first machine gets another Kubernetes: all of it, and everything that is wrong is told."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.kubernetes.deprecated import still_asked_for, still_stored
from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.conditions import WORKER, control_plane
from talos_stacks.clients.talos.kubernetes_images import arguments, images, tag
from talos_stacks.clients.talos.polling import Patience, label, not_ready
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.compatibility import SUPPORT, kubernetes_refusal
from talos_stacks.kubernetes_removals import removed_in, resources_removed_by
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.kubernetes_upgrade.spec import Member
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.versions import Contract, read_version


class Checks:
    """Asks every machine and every API server. Changes nothing."""

    def __init__(
        self,
        version: str,
        members: Sequence[Member],
        credentials: Credentials,
        fleet: Fleet,
        patience: Patience,
    ) -> None:
        """Ask nobody yet."""
        self._version = version
        self._members = members
        self._planes = [member.machine for member in members if member.is_control_plane]
        self._credentials = credentials
        self._fleet = fleet
        self._patience = patience

    async def run(self, configurations: Mapping[str, str]) -> None:
        """Raise Refused with everything that stands in the way; ``configurations`` are by the machine's name."""
        found = [line for member in self._members for line in _of_texts(member, configurations[member.machine.name])]
        for lines in await asyncio.gather(*map(self._of_machine, self._members)):
            found += lines
        if not found:
            found += await self._of_health()
        if not found:
            found += await self._of_kubernetes(configurations)
        if found:
            raise Refused("\n".join([*dict.fromkeys(found), "nothing was changed"]))

    async def _of_machine(self, member: Member) -> list[str]:
        """Whether its Talos takes the version, and no configuration waits for a reboot that a change would lose."""
        machine = member.machine
        client = await self._fleet.client(machine)
        running, texts = (await client.version()).tag, await client.machine_configurations()
        talos, wanted = read_version(running), read_version(self._version)
        support = SUPPORT.get(talos.contract) if talos else None
        found = []
        if support and wanted and not support.kubernetes_from <= wanted.contract <= support.kubernetes_to:
            takes = f"{support.kubernetes_from} to {support.kubernetes_to}"
            found.append(f"{label(machine)}: runs Talos {running}, which takes Kubernetes {takes}: upgrade Talos first")
        if texts.get("persistent", texts.get("v1alpha1")) != texts.get("v1alpha1"):
            found.append(f"{label(machine)}: has a configuration that waits for its next reboot: reboot it first")
        return found

    async def _of_health(self) -> list[str]:
        wanted = [
            (
                member.machine,
                control_plane([peer for peer in self._planes if peer != member.machine])
                if member.is_control_plane
                else WORKER,
            )
            for member in self._members
        ]
        sick = await not_ready(wanted, self._credentials, patience=self._patience)
        return [str(error) for error in sick.values()]

    async def _of_kubernetes(self, configurations: Mapping[str, str]) -> list[str]:
        """Whether every Node is there and ready, and no API that goes is in use. No pod moves, so a cordon may stay."""
        api = await ready_api(self._fleet, self._planes, self._planes[0], self._patience)
        there = list(await nodes.nodes(api))
        found = []
        for member in self._members:
            machine = member.machine
            node = next(
                (each for each in there if machine.address in each.addresses or each.name == machine.name), None
            )
            if node is None:
                found.append(f"{label(machine)}: Kubernetes has no Node of it; see `kubectl get nodes`")
            elif not node.ready:
                found.append(f"{label(machine)}: its Node is not ready; see `kubectl describe node {node.name}`")
        wanted = read_version(self._version)
        if wanted and _goes_up(wanted.contract, configurations):
            for lines in await asyncio.gather(*map(self._asked_for, self._planes)):
                found += lines
            cure = "delete them, and make them anew afterwards"
            for each in await still_stored(api, resources_removed_by(wanted.contract)):
                found.append(f"{each}: there are some, and Kubernetes {self._version} cannot read them; {cure}")
        return found

    async def _asked_for(self, plane: Machine) -> list[str]:
        """Which APIs that the version has no more one API server was asked for since it started."""
        release = self._version.removeprefix("v").rpartition(".")[0]
        try:
            context = await self._fleet.kubernetes_context(plane)
            async with Client(self._fleet.kubernetes_url(plane), context) as api:
                found = await still_asked_for(api, release)
        except (TalosError, KubernetesError) as error:
            return [f"{label(plane)}: does not say which APIs it is asked for: {error}"]
        cure = "see who asks (its audit log says), and have them use the newer one; a restart of kube-apiserver forgets"
        return [f"{each}: is asked for, and Kubernetes {release} has it no more; {cure}" for each in found]


def _goes_up(wanted: Contract, configurations: Mapping[str, str]) -> bool:
    """Whether any machine leaves a minor version behind."""
    tags = (tag(image) for text in configurations.values() for image in images(text).values())
    return any(version and version.contract != wanted for version in map(read_version, tags))


def _of_texts(member: Member, text: str) -> Iterator[str]:
    """What a machine's configuration says that stands in the way of the images that it shall run."""
    machine, has = label(member.machine), images(text)
    for name, image in member.images.items():
        if why := kubernetes_refusal(tag(has.get(name, "")), tag(image)):
            yield f"{machine}: {name} cannot be given {tag(image)}: {why}"
    for argument in arguments(text):
        wanted = read_version(tag(member.images.get(argument.component, "")))
        gone = wanted and removed_in(argument.component, argument.kind, argument.name, wanted.contract)
        if gone:
            yield (
                f"{machine}: {argument.place}: {argument.component} does not start with the {argument.kind}"
                f" {argument.name}, which Kubernetes {gone} has no more: take it out, and run `up` with the version of"
                " before first"
            )
