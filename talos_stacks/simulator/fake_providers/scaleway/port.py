"""Ports of a gateway that lead into its network, opened over Scaleway's API: the program can do that too."""

import ssl
from typing import Any

from talos_stacks.simulator.fake_providers.resource import ProviderError, Resource
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.scaleway.cloud import Cloud
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties
from talos_stacks.simulator.machine.http import ask
from talos_stacks.simulator.stackfile import HTTPS, SCALEWAY

_COMPUTED = ("createdAt", "organizationId", "updatedAt")
_NAMES = {"publicPort": "public_port", "privateIp": "private_ip", "privatePort": "private_port", "protocol": "protocol"}


class Port(Resource):
    """A port that is open as long as it is there."""

    schema = package.PORT
    replaced_by = frozenset({"zone"})

    def __init__(self, cloud: Cloud) -> None:
        """Stand in for the SDK's resource."""
        self._cloud = cloud

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Both protocols are forwarded where none is said."""
        kept = {name: (state or {}).get(name, UNKNOWN) for name in _COMPUTED}
        return {"protocol": "both", **self._cloud.places(self.schema), **kept, **inputs}

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Open it."""
        rule = {there: planned[here] for here, there in _NAMES.items()}
        rule["gateway_id"] = planned["gatewayId"].rpartition("/")[2]
        made = await self._asked("POST", planned["zone"], "", rule)
        known = {"createdAt": made["created_at"], "updatedAt": made["created_at"], "organizationId": ""}
        return f"{planned['zone']}/{made['id']}", {**planned, **known}

    async def update(self, identity: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Refuse: a port follows from the address behind it, so the program makes another one."""
        raise ProviderError("the lab changes no port of a gateway")

    async def delete(self, identity: str, state: Properties) -> None:
        """Shut it."""
        zone, _, rule = identity.partition("/")
        await self._asked("DELETE", zone, f"/{rule}")

    async def _asked(self, method: str, zone: str, rule: str, body: Any = None) -> Any:
        path, context = f"/vpc-gw/v2/zones/{zone}/pat-rules{rule}", ssl.create_default_context()
        answer = await ask(SCALEWAY, HTTPS, context, path, method=method, body=body, headers=self._cloud.identified)
        if answer.status >= 400:
            raise ProviderError(f"scaleway-sdk-go: {answer.json()['message']}")
        return answer.json() if answer.body else None
