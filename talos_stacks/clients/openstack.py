"""A minimal OpenStack client: Keystone authentication and requests to the services in its catalog."""

import json
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any

import httpx

_TIMEOUT = 20.0  # seconds, for each request


class CloudError(Exception):
    """A failed OpenStack request. The message contains no secrets."""


@dataclass(frozen=True)
class Cloud:
    """An OpenStack region, the credentials for it, and the IDs of the cluster's resources there.

    Attributes:
        auth: The Keystone ``auth`` object, including its secret.
        subnet: The ID of the nodes' subnet, or empty.
        ports: The IDs of the Neutron ports that nodes take over, by address.
        pool: The ID of the load balancer pool that has the control planes as members, or empty.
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
        """Parse the JSON from the provider's configuration. Its keys are the field names."""
        return cls(**json.loads(text))


class Session:
    """Holds a Keystone token and the service catalog."""

    def __init__(self, cloud: Cloud) -> None:
        self.cloud = cloud
        self._services: dict[str, str] = {}
        self._token = ""

    async def call(self, service: str, method: str, path: str, body: Mapping[str, Any] | None = None) -> httpx.Response:
        """Return a service's response, whatever its status. An expired token is renewed once. Raises CloudError.

        ``path`` is appended to the catalog URL, which includes an API version only for ``compute``.
        """
        for _ in range(2):
            if not self._token:
                await self._log_in()
            if service not in self._services:
                raise CloudError(f"OpenStack has no {service} service in the region {self.cloud.region}")
            response = await self._request(method, self._services[service] + path, body, {"X-Auth-Token": self._token})
            if response.status_code != HTTPStatus.UNAUTHORIZED:
                break
            self._token = ""
        return response

    async def _log_in(self) -> None:
        url = self.cloud.auth_url.rstrip("/").removesuffix("/v3")
        response = require_success(
            await self._request("POST", f"{url}/v3/auth/tokens", {"auth": self.cloud.auth}, {}), "log in"
        )
        public_in_region = ("public", self.cloud.region)
        self._services = {
            service["type"]: endpoint["url"].rstrip("/").removesuffix("/v2.0")
            for service in response.json()["token"].get("catalog") or ()
            for endpoint in service["endpoints"]
            if (endpoint["interface"], endpoint["region_id"]) == public_in_region
        }
        self._token = response.headers["X-Subject-Token"]

    async def _request(
        self, method: str, url: str, body: Mapping[str, Any] | None, headers: Mapping[str, str]
    ) -> httpx.Response:
        # Use the system's CAs, like the OpenStack provider. The bundle of httpx lacks the CA of a private cloud.
        verify = False if self.cloud.insecure else ssl.create_default_context()
        async with httpx.AsyncClient(verify=verify, timeout=_TIMEOUT) as client:
            try:
                return await client.request(method, url, json=body, headers=dict(headers))
            except httpx.HTTPError as error:
                host = httpx.URL(url).host
                raise CloudError(f"OpenStack at {host}: {str(error) or type(error).__name__}") from None


def require_success(response: httpx.Response, what: str) -> httpx.Response:
    """Return a successful response, or raise CloudError with OpenStack's message. ``what`` is the attempted action."""
    if response.is_success:
        return response
    try:
        body = response.json()
        message = body.get("faultstring") or next(iter(body.values()))["message"]
    except (ValueError, LookupError, TypeError, AttributeError, StopIteration):
        message = f"status {response.status_code}"
    raise CloudError(f"OpenStack failed to {what}: {' '.join(str(message).split())[:200]}")
