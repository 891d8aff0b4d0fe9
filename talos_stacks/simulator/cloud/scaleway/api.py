"""The part of Scaleway's API that the program and the fake provider call directly."""

import ssl
from dataclasses import replace
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

from talos_stacks.simulator.cloud.objectstorage import scaleway_keys
from talos_stacks.simulator.cloud.scaleway.gateways import Gateways, existing_gateways
from talos_stacks.simulator.cloud.scaleway.objects import KINDS, describe, offers
from talos_stacks.simulator.cloud.scaleway.volumes import NOT_FOUND, Volumes
from talos_stacks.simulator.fake_providers.cloud import dependents
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.machine import firewall
from talos_stacks.simulator.machine.environment import Simulation
from talos_stacks.simulator.machine.http import HttpServer, Request, Response
from talos_stacks.simulator.networking.external_network import ExternalNetwork
from talos_stacks.simulator.networking.loadbalancer import LoadBalancer
from talos_stacks.simulator.networking.workstation import workstation_address
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import HTTPS, SCALEWAY_ADDRESS, StackFile, read

_Query = dict[str, list[str]]
_IN_USE = Response.of({"message": "resource is still in use"}, HTTPStatus.PRECONDITION_FAILED)
_PAGE_SIZE = 50


class Api:
    """Serves the fake provider's inventory to clients that have the lab's secret key."""

    def __init__(self, run: Run, gateways: Gateways, cluster: object = None) -> None:
        """The Instance types in the topology ``cluster`` are offered too, if the lab does not know their family."""
        self._store = inventory_store(run)
        self._key = scaleway_keys(run)["scalewaySecretKey"]
        self._gateways = gateways
        self._volumes = Volumes(self._store, run.socket)
        self._offers = offers(cluster)

    async def answer(self, request: Request) -> Response:
        """Handle a request."""
        if request.headers.get("x-auth-token") != self._key or self._store.is_revoked(self._key):
            return Response.of({"message": "authentication is denied"}, HTTPStatus.UNAUTHORIZED)
        url = urlsplit(request.path)
        query = parse_qs(url.query)
        if response := await self._volumes.answer(request.method, url.path.split("/")[1:], request.body):
            return response
        match request.method, url.path.split("/")[1:]:
            case "GET", ["vpc-gw", _, _, zone, "gateway-networks"]:
                return self._list_gateway_networks(zone, *query["private_network_ids"])
            case _, ["vpc-gw", *_]:
                return await self._gateways.answer(request)
            case _, ["instance", _, _, zone, "products" | "servers" as collection, first, *rest]:
                return self._answer_instances(request.method, zone, [collection, first, *rest], query)
            case "GET", [api, _, _, location, collection] if collection in KINDS:
                return _page(api, collection, self._list(location, collection, query), query)
            case "DELETE", [_, _, _, location, collection, resource_id] if collection in KINDS:
                return self._delete(f"{location}/{resource_id}")
        return NOT_FOUND

    def _answer_instances(self, method: str, zone: str, path: list[str], query: _Query) -> Response:
        """Handle a request for the Instance types, or for one Instance."""
        if path[0] == "products":
            stock = {name: {"availability": "available"} for name in self._offers}
            return _page("instance", "servers", stock if path[-1] == "availability" else self._offers, query)
        inventory, server_id = self._store.read()["things"], f"{zone}/{path[1]}"
        server = describe(server_id, inventory) if server_id in inventory else {}
        match method, path[2:], server.get("state"):
            case _, _, None:
                return NOT_FOUND
            case "GET" | "PATCH", [], _:  # The only PATCH is an empty one, which tests the permission.
                return Response.of({"server": server})
            case "GET", ["private_nics"], _:
                return _page("instance", "private_nics", server["private_nics"], query)
            case "DELETE", ["private_nics", nic], _:
                return self._delete(f"{server_id}/{nic}")
            case "DELETE", [], "stopped":
                return self._delete(server_id)
            case "POST", ["action"], "running":  # The program's only action is terminate.
                is_deleted = self._delete(server_id).status == HTTPStatus.NO_CONTENT
                return Response.of({"task": {"status": "pending"}}, HTTPStatus.ACCEPTED) if is_deleted else _IN_USE
        return Response.of({"message": f"not possible while the server is {server['state']}"}, HTTPStatus.BAD_REQUEST)

    def _list(self, location: str, collection: str, query: _Query) -> list[dict[str, Any]]:
        """List resources, filtered by private network, part of the name, and tags if the query has those."""
        inventory = self._store.read()["things"]
        networks = {f"{location}/{item}" for item in query.get("private_network_id", ())}
        name, tags = query.get("name", [""])[0], set(query.get("tags", ()))
        matches = (
            describe(resource_id, inventory)
            for resource_id, entry in inventory.items()
            if entry["kind"] == KINDS[collection]
            and resource_id.startswith(f"{location}/")
            and (not networks or networks & {*entry["uses"]})
            and name in entry["name"]
        )
        return [item for item in matches if not tags or tags & {*item["tags"]}]

    def _list_gateway_networks(self, zone: str, network_id: str) -> Response:
        """List the gateways of a private network. A preexisting network has a gateway that pushes a default route."""
        inventory, network = self._store.read()["things"], f"{zone.rpartition('-')[0]}/{network_id}"
        matches = [
            {"id": resource_id.rpartition("/")[2], "push_default_route": entry["routes"]}
            for resource_id, entry in inventory.items()
            if entry["kind"] == "gateway network" and network in entry["uses"]
        ]
        if network not in inventory or inventory[network].get("routed"):
            matches.append({"id": network_id, "push_default_route": True})
        return Response.of({"gateway_networks": matches, "total_count": len(matches)})

    def _delete(self, resource_id: str) -> Response:
        """Delete a resource, unless another one depends on it."""
        with self._store.transaction() as state:
            if dependents(state["things"], resource_id):
                return _IN_USE
            return Response(HTTPStatus.NO_CONTENT) if state["things"].pop(resource_id, None) else NOT_FOUND


def _page(api: str, key: str, entries: list[Any] | dict[str, Any], query: _Query) -> Response:
    """Return a page of a list. The Instance API names the page size differently, and sends the total in a header."""
    size = int(query.get("per_page" if api == "instance" else "page_size", [_PAGE_SIZE])[0])
    start = (int(query.get("page", [1])[0]) - 1) * size
    page = (
        dict([*entries.items()][start : start + size]) if isinstance(entries, dict) else entries[start : start + size]
    )
    if api == "instance":
        return replace(Response.of({key: page}), headers={"x-total-count": str(len(entries))})
    return Response.of({key: page, "total_count": len(entries)})


def inventory_store(run: Run) -> Store:
    """Return the fake provider's inventory for a lab."""
    return Store("scaleway", ("things",), run.folder / "scaleway.json")


class ScalewayLoadBalancer(LoadBalancer):
    """A load balancer that the stack creates. It looks up its frontends and backends for every connection."""

    def __init__(self, store: Store, address: str, port: int) -> None:
        super().__init__((), port)
        self._store, self._address = store, address

    def backends(self) -> list[tuple[str, int]]:
        """Return the backend servers of the frontends on this address and port."""
        inventory = self._store.read()["things"]
        frontends = (
            item for item in inventory.values() if (item["kind"], item.get("port")) == ("frontend", self._port)
        )
        matches = ([inventory[dependency] for dependency in frontend["uses"]] for frontend in frontends)
        return [
            (server, backend["port"])
            for balancer, backend in matches
            if balancer["address"] == self._address
            for server in backend["servers"]
        ]


def is_admitted(run: Run, simulation: Simulation, address: str, source: str, port: int) -> bool:
    """Apply the firewall of a machine in maintenance mode. ``wiring`` decides whether a configured one is reachable."""
    machine = simulation.find(address)
    if not (machine and machine.session) or machine.session.settings.complete:
        return True
    source = source or str(workstation_address(read(run.stack, Path(run.settings()["root"]))))
    return firewall.accepts(machine.session.settings, source, port)


async def serve(
    run: Run, stack: StackFile, network: int, simulation: Simulation, upcoming: StackFile | None = None
) -> None:
    """Start the API and the load balancers, and expose the public services in the external network.

    They also serve ``upcoming``, a later version of the stack.
    """
    versions = (stack, upcoming or stack)
    external = ExternalNetwork(network)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(run.folder / "factory.pem")
    clusters = [version.cluster for version in versions]
    firewalls = partial(is_admitted, run, simulation)
    api = Api(run, Gateways(run, external, simulation.journal, firewalls, existing_gateways(clusters)), clusters)
    await HttpServer(api.answer).listen(SCALEWAY_ADDRESS, HTTPS, context)
    listeners = {(address, version.endpoint_port) for version in versions for address in version.managed_load_balancers}
    for address, port in listeners:
        await ScalewayLoadBalancer(inventory_store(run), address, port).listen(address, port)
    for address, port in {service for version in versions for service in version.public_services}:
        await external.forward(address, port, address, port)
