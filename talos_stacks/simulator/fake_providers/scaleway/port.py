"""Gateway port forwards (PAT rules). They go through the fake Scaleway API, which the program also calls directly."""

from http import HTTPStatus
from types import MappingProxyType
from typing import Any

from talos_stacks.simulator.fake_providers.resource import ProviderError, Resource
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.scaleway.cloud import Cloud
from talos_stacks.simulator.fake_providers.scaleway.resource import uuid_of
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_API_FIELDS = {
    "publicPort": "public_port",
    "privateIp": "private_ip",
    "privatePort": "private_port",
    "protocol": "protocol",
}


class Port(Resource):
    """A PAT rule. Its port is open for as long as it exists."""

    schema = package.PORT
    replaced_by = frozenset({"zone"})
    uses_plugin_sdk = True
    defaults = MappingProxyType({"protocol": "both"})

    def __init__(self, cloud: Cloud) -> None:
        self._cloud = cloud

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Fill in the default zone, and the times."""
        times = {name: (state or {}).get(name, UNKNOWN) for name in ("createdAt", "updatedAt")}
        return {**self._cloud.default_location(self.schema), **times, **inputs}

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Open the port."""
        rule = {field: planned[name] for name, field in _API_FIELDS.items()}
        created = await self._call_api("POST", planned["zone"], rule | {"gateway_id": uuid_of(planned["gatewayId"])})
        if created is None:
            raise ProviderError("scaleway-sdk-go: resource is not found")
        return f"{planned['zone']}/{created['id']}", _state(planned["zone"], created)

    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        """Return the rule, unless the port was closed."""
        rule = await self._call_api("GET", resource_id)
        return _state(resource_id.partition("/")[0], rule) if rule else None

    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Return an existing rule."""
        if state := await self.read(resource_id, {}):
            return resource_id, state
        raise ProviderError(f"PAT rule {resource_id} could not be found")

    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Restore the private port. The public port derives from the address, so the program changes nothing else."""
        if any(planned[name] != state[name] for name in ("publicPort", "privateIp")):
            raise ProviderError("the lab does not simulate moving a PAT rule")
        changes = {"private_port": planned["privatePort"], "protocol": planned["protocol"]}
        updated = await self._call_api("PATCH", resource_id, changes)
        if updated is None:
            raise ProviderError("scaleway-sdk-go: resource is not found")
        return _state(planned["zone"], updated)

    async def delete(self, resource_id: str, state: Properties) -> None:
        """Close the port, if it is still open."""
        await self._call_api("DELETE", resource_id)

    async def _call_api(self, method: str, target: str, body: Any = None) -> Any:
        """Send a request for a zone's rules or for the rule with an id. Return None if that does not exist."""
        zone, separator, rule = target.partition("/")
        response = await self._cloud.call_api(method, f"/vpc-gw/v2/zones/{zone}/pat-rules{separator}{rule}", body)
        if response.status == HTTPStatus.NOT_FOUND:
            return None
        if response.status >= HTTPStatus.BAD_REQUEST:
            raise ProviderError(f"scaleway-sdk-go: {response.json()['message']}")
        return response.json() if response.body else None


def _state(zone: str, rule: dict[str, Any]) -> Properties:
    values = {name: rule[field] for name, field in _API_FIELDS.items()}
    times = dict.fromkeys(("createdAt", "updatedAt"), rule["created_at"])
    return {**values, **times, "zone": zone, "gatewayId": f"{zone}/{rule['gateway_id']}"}
