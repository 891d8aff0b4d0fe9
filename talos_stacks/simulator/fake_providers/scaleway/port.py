"""Gateway port forwards (PAT rules). They go through the fake Scaleway API, which the program also calls directly."""

import ssl
from typing import Any

from talos_stacks.simulator.fake_providers.resource import ProviderError, Resource
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.scaleway.cloud import Cloud
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties
from talos_stacks.simulator.machine.http import send_request
from talos_stacks.simulator.stackfile import HTTPS, SCALEWAY_HOST

_COMPUTED = ("createdAt", "organizationId", "updatedAt")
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

    def __init__(self, cloud: Cloud) -> None:
        self._cloud = cloud

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Default to forwarding both TCP and UDP."""
        computed = {name: (state or {}).get(name, UNKNOWN) for name in _COMPUTED}
        return {"protocol": "both", **self._cloud.default_location(self.schema), **computed, **inputs}

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Open the port."""
        rule = {field: planned[name] for name, field in _API_FIELDS.items()}
        rule["gateway_id"] = planned["gatewayId"].rpartition("/")[2]
        created = await self._call_api("POST", planned["zone"], "", rule)
        computed = {"createdAt": created["created_at"], "updatedAt": created["created_at"], "organizationId": ""}
        return f"{planned['zone']}/{created['id']}", {**planned, **computed}

    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Reject updates. The port derives from the target address, so the program creates a new rule instead."""
        raise ProviderError("the lab does not simulate updating a PAT rule")

    async def delete(self, resource_id: str, state: Properties) -> None:
        """Close the port."""
        zone, _, rule = resource_id.partition("/")
        await self._call_api("DELETE", zone, f"/{rule}")

    async def _call_api(self, method: str, zone: str, rule: str, body: Any = None) -> Any:
        path, context = f"/vpc-gw/v2/zones/{zone}/pat-rules{rule}", ssl.create_default_context()
        response = await send_request(
            SCALEWAY_HOST, HTTPS, context, path, method=method, body=body, headers=self._cloud.auth_headers
        )
        if response.status >= 400:
            raise ProviderError(f"scaleway-sdk-go: {response.json()['message']}")
        return response.json() if response.body else None
