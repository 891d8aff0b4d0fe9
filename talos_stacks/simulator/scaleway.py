"""Scaleway's API as far as the program and the plugin's stand-in ask it themselves."""

import ssl
from http import HTTPStatus
from urllib.parse import parse_qs, urlsplit

from talos_stacks.simulator.external_network import Outside
from talos_stacks.simulator.fake_providers.cloud import users
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.gateways import Gateways
from talos_stacks.simulator.journal import Journal
from talos_stacks.simulator.loadbalancer import LoadBalancer
from talos_stacks.simulator.machine.http import Answer, Request, WebServer
from talos_stacks.simulator.objectstorage import keys
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import HTTPS, SCALEWAY_ADDRESS, StackFile

_KINDS = {"ips": "address", "snapshots": "snapshot", "images": "image"}
"""What the API calls the things of the plugin's stand-in."""
_NOT_FOUND = Answer.of({"message": "resource is not found"}, HTTPStatus.NOT_FOUND)


class Api:
    """Knows what the plugin's stand-in has made, which is in a file, and lets in who has the secret key of the run."""

    def __init__(self, run: Run, gateways: Gateways) -> None:
        """Take the key that the stacks of a run have."""
        self._made = made(run)
        self._key = keys(run)["scalewaySecretKey"]
        self._gateways = gateways

    async def answer(self, request: Request) -> Answer:
        """Answer one call."""
        if request.headers.get("x-auth-token") != self._key:
            return Answer.of({"message": "authentication is denied"}, HTTPStatus.UNAUTHORIZED)
        url = urlsplit(request.path)
        match request.method, url.path.split("/")[1:]:
            case "GET", ["vpc-gw", _, _, zone, "gateway-networks"]:
                return self._routes(zone, *parse_qs(url.query)["private_network_ids"])
            case _, ["vpc-gw", *_]:
                return await self._gateways.answer(request)
            case "GET", [_, _, _, place, sort] if sort in _KINDS:
                return self._listed(place, sort, parse_qs(url.query))
            case "DELETE", [_, _, _, place, sort, identity] if sort in _KINDS:
                return self._delete(f"{place}/{identity}")
        return _NOT_FOUND

    def _listed(self, place: str, sort: str, wanted: dict[str, list[str]]) -> Answer:
        """List what is in a private network, has a name and one of some tags, as far as that is asked for."""
        networks = {f"{place}/{each}" for each in wanted.get("private_network_id", ())}
        names, tags = wanted.get("name", ()), set(wanted.get("tags", ()))
        found = [
            {
                "id": identity.rpartition("/")[2],
                **{key: thing[key] for key in ("name", "address", "tags") if key in thing},
            }
            for identity, thing in self._made.read()["things"].items()
            if thing["kind"] == _KINDS[sort]
            and identity.startswith(f"{place}/")
            and (not networks or networks & {*thing["uses"]})
            and (not names or thing["name"] in names)
            and (not tags or tags & {*thing["tags"]})
        ]
        return Answer.of({sort: found, "total_count": len(found)})

    def _routes(self, zone: str, wanted: str) -> Answer:
        """List the gateways in a private network. One that was there before any run has a gateway with a route."""
        things, network = self._made.read()["things"], f"{zone.rpartition('-')[0]}/{wanted}"
        found = [
            {"id": identity.rpartition("/")[2], "push_default_route": thing["routes"]}
            for identity, thing in things.items()
            if thing["kind"] == "gateway network" and network in thing["uses"]
        ]
        if network not in things or things[network].get("routed"):
            found.append({"id": wanted, "push_default_route": True})
        return Answer.of({"gateway_networks": found, "total_count": len(found)})

    def _delete(self, identity: str) -> Answer:
        """Delete what nothing needs."""
        with self._made.change() as state:
            if users(state["things"], identity):
                return Answer.of({"message": "resource is still in use"}, HTTPStatus.PRECONDITION_FAILED)
            return Answer(HTTPStatus.NO_CONTENT) if state["things"].pop(identity, None) else _NOT_FOUND


def made(run: Run) -> Store:
    """Return what the plugin's stand-in has made in a run."""
    return Store("scaleway", ("things",), run.folder / "scaleway.json")


class Balancer(LoadBalancer):
    """A load balancer that a run makes: it listens and leads to where its frontends and backends say, at any time."""

    def __init__(self, made: Store, address: str, port: int) -> None:
        """Lead nowhere as long as nothing is made."""
        super().__init__((), port)
        self._made, self._address = made, address

    def behind(self) -> list[tuple[str, int]]:
        """Return the servers of the backends behind this address and port."""
        things = self._made.read()["things"]
        frontends = (each for each in things.values() if (each["kind"], each.get("port")) == ("frontend", self._port))
        found = ([things[needed] for needed in frontend["uses"]] for frontend in frontends)
        return [
            (server, backend["port"])
            for balancer, backend in found
            if balancer["address"] == self._address
            for server in backend["servers"]
        ]


async def serve(run: Run, stack: StackFile, network: int, journal: Journal) -> None:
    """Answer where the API and load balancers are, and let services that everybody reaches into the world outside."""
    outside = Outside(network)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(run.folder / "factory.pem")
    await WebServer(Api(run, Gateways(run, outside, journal)).answer).listen(SCALEWAY_ADDRESS, HTTPS, context)
    for balanced in stack.made_load_balancers:
        await Balancer(made(run), balanced, stack.endpoint_port).listen(balanced, stack.endpoint_port)
    for address, port in stack.services:
        await outside.lead(address, port, address, port)
