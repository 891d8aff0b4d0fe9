"""Preflight checks for a Kubernetes upgrade. They run before any change, and report all problems at once."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.kubernetes.objects import requested_removed_apis, stored_removed_resources
from talos_stacks.clients.talos import TalosError
from talos_stacks.clients.talos.machine_config import arguments, images, tag
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.conditions import WORKER, control_plane_checks
from talos_stacks.lifecycle.health.polling import WaitOptions, label, not_ready
from talos_stacks.lifecycle.health.pulling import LATER_CHANGES_HINT
from talos_stacks.lifecycle.kubernetes_upgrade.spec import NodeImages
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.machinery.component_arguments import removed_in, resources_removed_by
from talos_stacks.machinery.releases.compatibility import SUPPORT, kubernetes_upgrade_path_error
from talos_stacks.machinery.releases.versions import Contract, parse_tag


class Preflight:
    """Queries every node and every API server, without changing anything."""

    def __init__(
        self, version: str, members: Sequence[NodeImages], client_pool: ClientPool, wait_options: WaitOptions
    ) -> None:
        self._version = version
        self._members = members
        self._control_planes = [member.machine for member in members if member.is_control_plane]
        self._client_pool = client_pool
        self._wait_options = wait_options

    async def run(self, configurations: Mapping[str, str]) -> None:
        """Raise OperationError with everything that blocks the upgrade. ``configurations`` are by node name."""
        problems = [
            line for member in self._members for line in _check_config(member, configurations[member.machine.name])
        ]
        for lines in await asyncio.gather(*map(self._check_node, self._members)):
            problems += lines
        if not problems:
            problems += await self._check_health()
        if not problems:
            problems += await self._check_cluster(configurations)
        if problems:
            raise OperationError("\n".join([*dict.fromkeys(problems), "nothing was upgraded"]))

    async def _check_node(self, member: NodeImages) -> list[str]:
        """Check that its Talos supports the version, and that it has no staged config that the upgrade would lose."""
        machine = member.machine
        client = await self._client_pool.client(machine)
        running, texts = (await client.version()).tag, await client.machine_configurations()
        talos, target = parse_tag(running), parse_tag(self._version)
        support = SUPPORT.get(talos.contract) if talos else None
        problems = []
        if support and target and not support.can_run(target):
            supported = f"Kubernetes {support.kubernetes_range}"
            problems.append(f"{label(machine)}: Talos {running} only supports {supported}; upgrade Talos first")
        if texts.get("persistent", texts.get("v1alpha1")) != texts.get("v1alpha1"):
            problems.append(f"{label(machine)}: a machine config is staged for the next reboot; reboot the node first")
        return problems

    async def _check_health(self) -> list[str]:
        workers = [(member.machine, WORKER) for member in self._members if not member.is_control_plane]
        checks = [*control_plane_checks(self._control_planes), *workers]
        unhealthy = await not_ready(checks, self._client_pool.credentials, wait_options=self._wait_options)
        return [*map(str, unhealthy.values()), LATER_CHANGES_HINT] if unhealthy else []

    async def _check_cluster(self, configurations: Mapping[str, str]) -> list[str]:
        """Check that every Node is ready and no removed API is in use. Cordoned Nodes are fine, as no pod moves."""
        api = await ready_api(self._client_pool, self._control_planes, self._control_planes[0], self._wait_options)
        registered = list(await nodes.nodes(api))
        problems = []
        for member in self._members:
            machine = member.machine
            node = next((node for node in registered if node.is_at(machine.address, machine.name)), None)
            if node is None:
                problems.append(f"{label(machine)}: its Node is not registered; see `kubectl get nodes`")
            elif not node.ready:
                problems.append(f"{label(machine)}: its Node is not ready; see `kubectl describe node {node.name}`")
        target = parse_tag(self._version)
        if target and _changes_minor_version(target.contract, configurations):
            for lines in await asyncio.gather(*map(self._check_requested_apis, self._control_planes)):
                problems += lines
            hint = "save them to a file, delete them, and recreate them in the new API version after the upgrade"
            for resource in await stored_removed_resources(api, resources_removed_by(target.contract)):
                problems.append(f"{resource}: objects exist that Kubernetes {self._version} cannot read; {hint}")
        return problems

    async def _check_requested_apis(self, machine: NodeRef) -> list[str]:
        """Report the removed APIs that clients have requested from one API server since it started."""
        release = self._version.removeprefix("v").rpartition(".")[0]
        try:
            context = await self._client_pool.kubernetes_context(machine)
            async with Client(self._client_pool.kubernetes_url(machine), context) as api:
                removed = await requested_removed_apis(api, release)
        except (TalosError, KubernetesError) as error:
            return [f"{label(machine)}: cannot read the metrics on deprecated API requests: {error}"]
        hint = "find the clients in the audit log and update them; restarting kube-apiserver resets this metric"
        return [
            f"{name}: clients still request this API, which Kubernetes {release} removes; {hint}" for name in removed
        ]


def _changes_minor_version(target: Contract, configurations: Mapping[str, str]) -> bool:
    """Return whether any node changes its minor version."""
    tags = (tag(image) for text in configurations.values() for image in images(text).values())
    return any(version and version.contract != target for version in map(parse_tag, tags))


def _check_config(member: NodeImages, text: str) -> Iterator[str]:
    """Yield the problems that a node's machine config has with the target images."""
    machine, current = label(member.machine), images(text)
    for name, image in member.images.items():
        if problem := kubernetes_upgrade_path_error(tag(current.get(name, "")), tag(image)):
            yield f"{machine}: cannot change {name} to {tag(image)}: {problem}"
    for argument in arguments(text):
        target = parse_tag(tag(member.images.get(argument.component, "")))
        removed = target and removed_in(argument.component, argument.kind, argument.name, target.contract)
        if removed:
            yield (
                f"{machine}: {argument.path}: Kubernetes {removed} removed the {argument.kind} {argument.name}, so"
                f" {argument.component} would not start; remove it and run `up` with the current version first"
            )
        elif lock := target and argument.setting and argument.setting.conflicting_lock(target.contract):
            yield (
                f"{machine}: {argument.path}: Kubernetes {target} locks the {argument.kind} {argument.name} to {lock},"
                f" so {argument.component} would not start; remove it and run `up` with the current version first"
            )
