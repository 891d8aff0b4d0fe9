"""The part of Scaleway's API that the program and the fake provider call directly."""

import ssl
from http import HTTPStatus
from urllib.parse import parse_qs, urlsplit

from talos_stacks.simulator.external_network import ExternalNetwork
from talos_stacks.simulator.fake_providers.cloud import dependents
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.gateways import Gateways
from talos_stacks.simulator.journal import Journal
from talos_stacks.simulator.loadbalancer import LoadBalancer
from talos_stacks.simulator.machine.http import HttpServer, Request, Response
from talos_stacks.simulator.objectstorage import scaleway_keys
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import HTTPS, SCALEWAY_ADDRESS, StackFile

_KINDS = {"ips": "address", "snapshots": "snapshot", "images": "image"}
"""Maps the API's collection names to the kinds in the fake provider's inventory."""
_NOT_FOUND = Response.of({"message": "resource is not found"}, HTTPStatus.NOT_FOUND)


class Api:
    """Serves the fake provider's inventory to clients that have the lab's secret key."""

    def __init__(self, run: Run, gateways: Gateways) -> None:
        self._store = inventory_store(run)
        self._key = scaleway_keys(run)["scalewaySecretKey"]
        self._gateways = gateways

    async def answer(self, request: Request) -> Response:
        """Handle a request."""
        if request.headers.get("x-auth-token") != self._key:
            return Response.of({"message": "authentication is denied"}, HTTPStatus.UNAUTHORIZED)
        url = urlsplit(request.path)
        match request.method, url.path.split("/")[1:]:
            case "GET", ["vpc-gw", _, _, zone, "gateway-networks"]:
                return self._list_gateway_networks(zone, *parse_qs(url.query)["private_network_ids"])
            case _, ["vpc-gw", *_]:
                return await self._gateways.answer(request)
            case "GET", [_, _, _, location, collection] if collection in _KINDS:
                return self._list(location, collection, parse_qs(url.query))
            case "DELETE", [_, _, _, location, collection, resource_id] if collection in _KINDS:
                return self._delete(f"{location}/{resource_id}")
        return _NOT_FOUND

    def _list(self, location: str, collection: str, query: dict[str, list[str]]) -> Response:
        """List resources, filtered by private network, name and tags if the query has those."""
        networks = {f"{location}/{item}" for item in query.get("private_network_id", ())}
        names, tags = query.get("name", ()), set(query.get("tags", ()))
        matches = [
            {
                "id": resource_id.rpartition("/")[2],
                **{key: entry[key] for key in ("name", "address", "tags") if key in entry},
            }
            for resource_id, entry in self._store.read()["things"].items()
            if entry["kind"] == _KINDS[collection]
            and resource_id.startswith(f"{location}/")
            and (not networks or networks & {*entry["uses"]})
            and (not names or entry["name"] in names)
            and (not tags or tags & {*entry["tags"]})
        ]
        return Response.of({collection: matches, "total_count": len(matches)})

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
                return Response.of({"message": "resource is still in use"}, HTTPStatus.PRECONDITION_FAILED)
            return Response(HTTPStatus.NO_CONTENT) if state["things"].pop(resource_id, None) else _NOT_FOUND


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


async def serve(run: Run, stack: StackFile, network: int, journal: Journal) -> None:
    """Start the API and the load balancers, and expose the public services in the external network."""
    external = ExternalNetwork(network)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(run.folder / "factory.pem")
    await HttpServer(Api(run, Gateways(run, external, journal)).answer).listen(SCALEWAY_ADDRESS, HTTPS, context)
    for address in stack.managed_load_balancers:
        await ScalewayLoadBalancer(inventory_store(run), address, stack.endpoint_port).listen(
            address, stack.endpoint_port
        )
    for address, port in stack.public_services:
        await external.forward(address, port, address, port)
