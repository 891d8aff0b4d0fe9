"""Observe the cluster through the Talos and Kubernetes APIs, without the program's own health gates."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence

import httpx

from talos_stacks.clients import kubernetes as kubeapi
from talos_stacks.clients.kubernetes.client import unless_not_found
from talos_stacks.clients.kubernetes.nodes import Node, nodes
from talos_stacks.clients.talos import Client, TalosError
from talos_stacks.clients.talos import address_map as ways
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.engine.cluster.running_configs import read_talosconfig
from talos_stacks.topology import load
from tests.real.expectations import StepError, eventually, expect, expect_equal
from tests.real.project import Project
from tests.real.settings import CONTROL_PLANES, NODES, Settings

ENDPOINT = "endpoint"
_SECRETS = "/api/v1/namespaces/kube-system/secrets"
_CALL_TIMEOUT = 30.0


class Cluster:
    """The machines, reached with the credentials that the project saved last."""

    def __init__(self, settings: Settings, project: Project) -> None:
        topology = load(settings.cluster)
        self._project = project
        self.addresses = settings.addresses
        self.timeout = topology.rollout.timeout
        self._image_tag = settings.cluster.get("images", {}).get("default", {}).get("tag")
        control_planes = [name for name in CONTROL_PLANES if name in self.addresses]
        self.api_urls = {name: ways.url(self.addresses[name], KUBERNETES_API_PORT) for name in control_planes}
        self.api_urls[ENDPOINT] = topology.endpoint.url

    def talos(self, node: str) -> Client:
        credentials = read_talosconfig(self._project.talosconfig)
        return Client(self.addresses[node], credentials, name=node, timeout=_CALL_TIMEOUT, attempts=3)

    async def query[T](self, call: Callable[[Client], Awaitable[T]], names: Sequence[str] = NODES) -> dict[str, T]:
        """Make one Talos API call on several nodes at once."""

        async def query_one(node: str) -> T:
            async with self.talos(node) as client:
                return await call(client)

        return dict(zip(names, await asyncio.gather(*map(query_one, names)), strict=True))

    async def expect_talos(self, version: str, names: Sequence[str] = NODES) -> None:
        tags = {node: running.tag for node, running in (await self.query(Client.version, names)).items()}
        expect_equal(tags, dict.fromkeys(names, self._image_tag or version), "Talos versions")

    async def maintenance_error(self, node: str) -> str:
        """Return why a machine is not in maintenance mode, or an empty string. Every Talos lists disks there."""
        try:
            async with Client(self.addresses[node], None, attempts=2) as client:
                await client.disks()
        except TalosError as error:
            return f"{self.addresses[node]} is not in maintenance mode ({error.message})"
        return ""

    async def wait_for_maintenance(self, names: Iterable[str]) -> None:
        async def check() -> None:
            errors = await asyncio.gather(*map(self.maintenance_error, names))
            expect(not any(errors), "; ".join(filter(None, errors)))

        await eventually(check, self.timeout)

    def kubernetes_identity(self) -> Identity:
        return Identity.of(self._project.kubeconfig.read_text())

    def kubernetes(self, server: str = ENDPOINT) -> kubeapi.Client:
        return kubeapi.Client(self.api_urls[server], self.kubernetes_identity().context(), timeout=_CALL_TIMEOUT)

    async def response_header(self, server: str, header: str) -> str | None:
        context = self.kubernetes_identity().context()
        try:
            async with httpx.AsyncClient(verify=context, timeout=_CALL_TIMEOUT, trust_env=False) as client:
                return (await client.get(f"{self.api_urls[server]}/version")).headers.get(header)
        except httpx.HTTPError as error:
            raise StepError(f"the API server on {server} does not answer: {error!r}") from None

    async def nodes(self) -> dict[str, Node]:
        async with self.kubernetes() as client:
            return {node.name: node for node in await nodes(client)}

    async def node_uid(self, name: str) -> str | None:
        async with self.kubernetes() as client:
            with unless_not_found():
                return (await client.get(f"/api/v1/nodes/{name}"))["metadata"]["uid"]
        return None

    async def create_secret(self, name: str) -> None:
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}}
        async with self.kubernetes() as client:
            await client.apply(f"{_SECRETS}/{name}", secret, "test-real")

    async def delete_secret(self, name: str) -> None:
        async with self.kubernetes() as client:
            with unless_not_found():
                await client.delete(f"{_SECRETS}/{name}")

    async def has_secret(self, name: str) -> bool:
        async with self.kubernetes() as client:
            with unless_not_found():
                return bool(await client.get(f"{_SECRETS}/{name}"))
        return False

    async def wait_until_healthy(self, names: Sequence[str] = NODES) -> None:
        """Wait until exactly these nodes are ready, their control planes vote, and every API server is ready."""
        control_planes = [name for name in names if name in CONTROL_PLANES]

        async def check() -> None:
            for node, members in (await self.query(Client.etcd_members, control_planes)).items():
                roles = {member.hostname: "learner" if member.is_learner else "voter" for member in members}
                expect_equal(roles, dict.fromkeys(control_planes, "voter"), f"etcd members on {node}")
            for server in (*control_planes, ENDPOINT):
                async with self.kubernetes(server) as client:
                    expect(await client.ready(), f"the API server on {server} is not ready")
            usable = {name: node.ready and not node.unschedulable for name, node in (await self.nodes()).items()}
            expect_equal(usable, dict.fromkeys(names, True), "Nodes that are ready and not cordoned")

        await eventually(check, self.timeout)
