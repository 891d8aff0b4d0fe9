"""Asking the services of an OpenStack cloud."""

import json
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any

import httpx

_TIMEOUT = 20.0  # seconds, of each call


class CloudError(Exception):
    """The cloud did not answer, or with something else; the text says what, without any secret."""


@dataclass(frozen=True)
class Cloud:
    """One region, and who asks: ``auth`` as the identity service takes it, with its secret.

    ``subnet`` is the one of the machines, ``ports`` are those that nodes take over with their address, by that;
    ``pool`` is the load balancer's, whose members are the control planes. All are ids, and empty where there is none.
    """

    auth_url: str
    region: str
    insecure: bool
    auth: Mapping[str, Any] = field(repr=False)
    subnet: str = ""
    ports: Mapping[str, str] = field(default_factory=dict)
    pool: str = ""

    @classmethod
    def of(cls, text: str) -> "Cloud":
        """Read it from the provider's configuration, JSON with these names."""
        return cls(**json.loads(text))


class Session:
    """Owns the token of one who asks."""

    def __init__(self, cloud: Cloud) -> None:
        """Ask nobody yet."""
        self.cloud = cloud
        self._services: dict[str, str] = {}
        self._token = ""

    async def call(self, service: str, method: str, path: str, body: Mapping[str, Any] | None = None) -> httpx.Response:
        """Return the answer of a service, whatever it is; a token that has ended is asked for anew, once.

        The path is behind the URL in the catalog, which has no version but for ``compute``. Raises CloudError.
        """
        for _ in range(2):
            if not self._token:
                await self._log_in()
            if service not in self._services:
                raise CloudError(f"OpenStack has no {service} service in the region {self.cloud.region}")
            answer = await self._ask(method, self._services[service] + path, body, {"X-Auth-Token": self._token})
            if answer.status_code != HTTPStatus.UNAUTHORIZED:
                break
            self._token = ""
        return answer

    async def _log_in(self) -> None:
        url = self.cloud.auth_url.rstrip("/").removesuffix("/v3")
        answer = expect(await self._ask("POST", f"{url}/v3/auth/tokens", {"auth": self.cloud.auth}, {}), "log in")
        here = ("public", self.cloud.region)
        self._services = {
            each["type"]: end["url"].rstrip("/").removesuffix("/v2.0")
            for each in answer.json()["token"].get("catalog") or ()
            for end in each["endpoints"]
            if (end["interface"], end["region_id"]) == here
        }
        self._token = answer.headers["X-Subject-Token"]

    async def _ask(
        self, method: str, url: str, body: Mapping[str, Any] | None, headers: Mapping[str, str]
    ) -> httpx.Response:
        # The CAs of this system, as for the plugin: httpx has a list of its own, without those of a private cloud.
        verify = False if self.cloud.insecure else ssl.create_default_context()
        async with httpx.AsyncClient(verify=verify, timeout=_TIMEOUT) as client:
            try:
                return await client.request(method, url, json=body, headers=dict(headers))
            except httpx.HTTPError as error:
                host = httpx.URL(url).host
                raise CloudError(f"OpenStack at {host}: {str(error) or type(error).__name__}") from None


def expect(answer: httpx.Response, what: str) -> httpx.Response:
    """Return an answer that is no refusal; raises CloudError with the cloud's own words for one that is."""
    if answer.is_success:
        return answer
    try:
        found = answer.json()
        said = found.get("faultstring") or next(iter(found.values()))["message"]
    except (ValueError, LookupError, TypeError, AttributeError, StopIteration):
        said = f"status {answer.status_code}"
    raise CloudError(f"OpenStack does not {what}: {' '.join(str(said).split())[:200]}")
