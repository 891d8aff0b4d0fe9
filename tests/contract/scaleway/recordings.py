"""Read the recordings of terraform-provider-scaleway's acceptance tests from ../shared."""

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cache
from typing import Any

import httpx
import yaml

from tests.shared import shared

NIC, PAT_RULE = "private-nic-with-ipam", "vpc-public-gateway-pat-rule-basic"
IMAGE, ADDRESSES = "image-external-block-volume", "data-source-ipam-ips-basic"
GATEWAY_IPS, GATEWAY_NETWORKS = "list-vpc-public-gateway-ips-basic", "data-source-vpc-gateway-network-basic"
ZONE = "fr-par-1"


@dataclass(frozen=True)
class Exchange:
    """A request and its response."""

    method: str
    url: httpx.URL
    sent: Any
    status: int
    body: Any
    total: str | None = None
    """The header X-Total-Count."""

    def response(self) -> httpx.Response:
        return httpx.Response(self.status, json=self.body, headers={"x-total-count": self.total} if self.total else {})

    def as_list(self, key: str, wrapper: str | None = None) -> Exchange:
        """Return the list that holds this one object, for a list that was not recorded."""
        collection = "pat-rules" if key == "pat_rules" else key
        path = f"{self.url.path.partition(f'/{collection}')[0]}/{collection}"
        return Exchange("GET", httpx.URL(path), None, 200, {key: [self.body[wrapper] if wrapper else self.body]}, "1")


@cache
def cassette(name: str) -> list[Exchange]:
    """Return a recording's exchanges with Scaleway's API, in order."""
    text = shared(f"recorded/scaleway/{name}.cassette.yaml").read_text()
    pairs = ((item["request"], item["response"]) for item in yaml.load(text, yaml.CSafeLoader)["interactions"])
    return [
        Exchange(
            request["method"],
            httpx.URL(request["url"]),
            json.loads(request.get("body") or "null"),
            response["code"],
            json.loads(response.get("body") or "null"),
            response["headers"].get("X-Total-Count", [None])[0],
        )
        for request, response in pairs
        if request["host"] == "api.scaleway.com"
    ]


def find(name: str, method: str, pattern: str, status: int | None = None) -> list[Exchange]:
    """Return the exchanges whose path ends with a pattern, in which ID stands for any ID. The default is success."""
    ending = re.compile(f"{pattern.replace('ID', '[0-9a-f-]{36}')}$")
    return [
        item
        for item in cassette(name)
        if item.method == method
        and ending.search(item.url.path)
        and (item.status == status if status else item.status < 300)
    ]


class Replay:
    """A handler that answers each request with the next exchange of the same method, path and page."""

    def __init__(self, exchanges: Iterable[Exchange]) -> None:
        self.left = list(exchanges)
        self.requests: list[httpx.Request] = []

    def __call__(self, request: httpx.Request) -> httpx.Response:
        self.requests.append(request)
        wanted = _key(request.method, request.url)
        exchange = next((item for item in self.left if _key(item.method, item.url) == wanted), None)
        assert exchange, f"not recorded: {request.method} {request.url}"
        assert json.loads(request.content or "null") == exchange.sent
        self.left.remove(exchange)
        return exchange.response()


def _key(method: str, url: httpx.URL) -> tuple[str, str, str]:
    return method, url.path, url.params.get("page", "1")
