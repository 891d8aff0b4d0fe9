"""The identity service, and what leads from it to the others."""

import json
import secrets
import ssl
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from http import HTTPStatus
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.simulator.fake_providers.machines import World
from talos_stacks.simulator.fake_providers.openstack import existing
from talos_stacks.simulator.fake_providers.openstack.cloud import Cloud
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.kubeadm.cluster import Cluster
from talos_stacks.simulator.machine.http import Answer, Request, WebServer
from talos_stacks.simulator.openstack.compute import Compute, Machine
from talos_stacks.simulator.openstack.places import Change, Service, balancer, network, refusal
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import StackFile

_VERSIONS = {"compute": "/v2.1"}
"""The end of a service's URL in the catalog, where it has one."""
_USER = {"name", "domain", "password"}
_UNKNOWN = "The request you have made requires authentication."


class Api:
    """Owns the tokens that were given. ``services`` are the others by their types."""

    def __init__(self, url: str, region: str, services: Mapping[str, Service]) -> None:
        """``url`` is where this is reached."""
        self._url, self._region, self._services = url, region, services
        self._tokens: set[str] = set()

    async def answer(self, request: Request) -> Answer:
        """Answer one call."""
        if (request.method, request.path) == ("POST", "/v3/auth/tokens"):
            return self._log_in(request)
        if request.headers.get("x-auth-token") not in self._tokens:
            return refusal(HTTPStatus.UNAUTHORIZED, "error", _UNKNOWN)
        kind, _, path = request.path.removeprefix("/").partition("/")
        return self._services[kind](request.method, path, json.loads(request.body or b"null"))

    def _log_in(self, request: Request) -> Answer:
        if not _is_somebody(json.loads(request.body).get("auth") or {}):
            return refusal(HTTPStatus.UNAUTHORIZED, "error", _UNKNOWN)
        self._tokens.add(token := secrets.token_urlsafe())
        place = {"interface": "public", "region": self._region, "region_id": self._region}
        catalog = [
            {"type": kind, "endpoints": [{**place, "url": f"{self._url}/{kind}{_VERSIONS.get(kind, '')}"}]}
            for kind in self._services
        ]
        answer = Answer.of({"token": {"catalog": catalog}}, HTTPStatus.CREATED)
        return Answer(answer.status, answer.body, headers={"x-subject-token": token})


def services(
    servers: Mapping[str, Machine], stop: Callable[[str], Awaitable[object]], change: Change
) -> Mapping[str, Service]:
    """Return the services; ``servers`` are the machines by the ids of their servers, ``stop`` cuts the power of one."""
    return {
        "compute": Compute(servers, stop, change).answer,
        "network": partial(network, change),
        "load-balancer": partial(balancer, change),
    }


async def serve(run: Run, stack: StackFile, cluster: Cluster, stop: Callable[[str], Awaitable[object]]) -> None:
    """Listen where the stack's identity service is, if it has one."""
    if not stack.identity_service:
        return
    ids = {str(each["server"]): f"kubeadm-{each['name']}" for each in stack.kubeadm if each.get("server")}
    servers = {server: machine for server, uuid in ids.items() if (machine := cluster.find(uuid))}
    store = Store("openstack", ("things",), run.folder / "openstack.json")
    change = Cloud(World(), store, lambda: existing.of(stack.cluster)).change
    url = urlsplit(stack.identity_service)
    api = Api(f"{url.scheme}://{url.netloc}", stack.openstack_region, services(servers, stop, change))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(run.folder / "factory.pem")
    await WebServer(api.answer).listen(stack.cloud_address, url.port or 443, context)


def _is_somebody(auth: Mapping[str, Any]) -> bool:
    """Tell whether a request has all that the identity service asks for: any secret is right here."""
    identity = auth.get("identity") or {}
    if identity.get("methods") == ["application_credential"]:
        credential = identity.get("application_credential") or {}
        return set(credential) == {"id", "secret"} and all(credential.values()) and "scope" not in auth
    user = (identity.get("password") or {}).get("user") or {}
    scoped = set((auth.get("scope") or {}).get("project") or {}) == {"name", "domain"}
    return identity.get("methods") == ["password"] and set(user) == _USER and bool(user["password"]) and scoped
