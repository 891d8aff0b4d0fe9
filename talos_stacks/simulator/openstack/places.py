"""The network service and the load balancers, as far as a server has a place there."""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from http import HTTPStatus
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from talos_stacks.simulator.fake_providers.cloud import Things
from talos_stacks.simulator.machine.http import Answer

Change = Callable[[], AbstractContextManager[Things]]
"""Gives what is in the cloud, by id, to look at and to change."""


Service = Callable[[str, str, Any], Answer]
"""Answers a method, a path that begins with a version and may end with a query, and a body."""


def refusal(status: HTTPStatus, kind: str, said: str) -> Answer:
    """Return a refusal in the form that most services have."""
    return Answer.of({kind: {"code": int(status), "message": said}}, status)


def forbidden() -> Answer:
    """Refuse what the program has no business to ask for."""
    return refusal(HTTPStatus.FORBIDDEN, "forbidden", "Policy doesn't allow this to be performed.")


def network(change: Change, method: str, path: str, _: Any) -> Answer:
    """List ports by id or address, or delete one, also from under a server."""
    url = urlsplit(path)
    with change() as things:
        if (method, url.path) == ("GET", "v2.0/ports"):
            wanted = set(parse_qsl(url.query))
            ports = [
                each for each, thing in things.items() if thing["kind"] == "port" and wanted <= _facts(each, thing)
            ]
            return Answer.of({"ports": [{"id": port, "device_id": _server_on(port, things)} for port in ports]})
        return _deleted(method, url.path.removeprefix("v2.0/ports/"), "port", things)


def balancer(change: Change, method: str, path: str, _: Any) -> Answer:
    """List the members of a pool by address, or take one out."""
    url = urlsplit(path)
    pool, _, member = url.path.removeprefix("v2.0/lbaas/pools/").partition("/members")
    with change() as things:
        if (method, member) == ("GET", ""):
            address = dict(parse_qsl(url.query))["address"]
            found = [
                identity
                for identity, thing in things.items()
                if thing["kind"] == "member" and thing["member"][:2] == [pool, address]
            ]
            return Answer.of({"members": [{"id": identity, "address": address} for identity in found]})
        return _deleted(method, member.removeprefix("/"), "member", things)


def end(things: Things, identity: str) -> None:
    """Take something away for good: what the stack file names is else there again."""
    things[identity] = {"kind": "nothing", "name": identity, "uses": []}
    for thing in things.values():
        thing["uses"] = [used for used in thing["uses"] if used != identity]


def _deleted(method: str, identity: str, kind: str, things: Things) -> Answer:
    if method != "DELETE" or things.get(identity, {}).get("kind") != kind:
        return forbidden()
    end(things, identity)
    return Answer(HTTPStatus.NO_CONTENT)


def _facts(identity: str, port: Mapping[str, Any]) -> set[tuple[str, str]]:
    """Return what a port can be looked for by."""
    subnets = {("fixed_ips", f"subnet_id={used}") for used in port["uses"]}
    return {("id", identity), ("fixed_ips", f"ip_address={port['address']}"), *subnets}


def _server_on(port: str, things: Things) -> str:
    servers = (each for each, thing in things.items() if thing["kind"] == "server" and port in thing["uses"])
    return next(servers, "")
