"""The fake Scaleway cloud: its credentials, project, region and zone."""

import re
import ssl
import uuid
from collections.abc import Callable, Mapping
from typing import Any

from talos_stacks.simulator.fake_providers import cloud
from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.scaleway import existing
from talos_stacks.simulator.fake_providers.scaleway.storage import S3
from talos_stacks.simulator.fake_providers.schema import Failure, ResourceSchema
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties
from talos_stacks.simulator.machine.http import Response, send_request
from talos_stacks.simulator.stackfile import HTTPS, SCALEWAY_HOST

LIMITS = "LAB_SCALEWAY_LIMITS"
_UUID = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_ZONES = r"(fr-par|nl-ams|pl-waw)-[123]|it-mil-1"
_FORMATS = {
    "accessKey": r"SCW[A-Z0-9]{17}",
    "secretKey": _UUID,
    "projectId": _UUID,
    "region": r"[a-z]{2}-[a-z]{3}",
    "zone": r"[a-z]{2}-[a-z]{3}-\d",
}


class Cloud(cloud.Cloud):
    """A Scaleway cloud with one project."""

    name = "scaleway"
    limits = LIMITS

    def __init__(
        self,
        machines: SimulatorClient,
        store: Store | None = None,
        preexisting: Callable[[], Mapping[str, Mapping[str, Any]]] = existing.preexisting,
        storage: S3 | None = None,
    ) -> None:
        """``storage`` defaults to the lab's S3 server."""
        super().__init__(machines, store, preexisting)
        self._location: Properties = {}
        self._auth_headers: dict[str, str] = {}
        self.storage = storage or S3()

    def check_configuration(self, config: Properties) -> list[Failure]:
        """Check the format of each setting. The real provider does the same, without calling the API."""
        failures = []
        for name, pattern in _FORMATS.items():
            value = config.get(name)
            if value is None:
                failures.append(Failure(name, f"{name}: not set, so it would come from the environment or a profile"))
            elif value is not UNKNOWN and not re.fullmatch(pattern, str(value)):
                failures.append(Failure(name, f"{name}: invalid format"))
        return failures

    def configure(self, config: Properties) -> None:
        """Apply the keys and the default location."""
        self._location = {name: config[name] for name in ("projectId", "region", "zone")}
        self._auth_headers = {"x-auth-token": config["secretKey"]}
        self.storage.open(f"{config['accessKey']}@{config['projectId']}", config["secretKey"], config["region"])

    async def call_api(self, method: str, path: str, body: object = None) -> Response:
        """Send a request to the lab's Scaleway API."""
        options = {"method": method, "body": body, "headers": self._auth_headers}
        return await send_request(SCALEWAY_HOST, HTTPS, ssl.create_default_context(), path, **options)

    def default_location(self, schema: ResourceSchema) -> Properties:
        """Return the project, and the zone or region."""
        return {name: value for name, value in self._location.items() if name in schema.inputs}

    def authorize(self, location: Properties) -> None:
        """Reject a revoked key, any project other than the configured one, and a zone that does not exist."""
        if not self._location:
            raise ProviderError("the provider is not configured: its keys are unknown")
        if self._store.is_revoked(*self._auth_headers.values()):
            raise ProviderError("scaleway-sdk-go: denied authentication: API key is expired")
        if location.get("projectId", self._location["projectId"]) != self._location["projectId"]:
            raise ProviderError(f"insufficient permissions in project {location['projectId']}")
        if location.get("zone") and not re.fullmatch(_ZONES, location["zone"]):
            raise ProviderError(f"zone {location['zone']} could not be found")

    def generate_id(self, planned: Properties) -> str:
        """Return an id that starts with the resource's zone or region."""
        return f"{planned.get('zone') or planned.get('region') or self._location['zone']}/{uuid.uuid4()}"
