"""What the credential of a provider in the state may do on Scaleway."""

from collections.abc import Mapping, Sequence
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.scaleway import ScalewayError
from talos_stacks.core import tokens
from talos_stacks.platforms.clients import ScalewayLogin, platform_client
from talos_stacks.state import StateIndex, StateResource

_PATHS = {
    tokens.SCALEWAY_SERVER: "/instance/v1/zones/{}/servers/{}",
    tokens.SCALEWAY_DATABASE: "/rdb/v1/regions/{}/instances/{}",
    f"{tokens.SCALEWAY_NETWORK_PREFIX}privateNetwork:PrivateNetwork": "/vpc/v2/regions/{}/private-networks/{}",
}


async def probe_credential(
    inputs: Mapping[str, Any], resources: Sequence[StateResource], state: StateIndex, *, must_delete: bool
) -> str:
    """Return what the credential of a provider lacks for its resources, as the rest of a sentence, or "".

    A key needs IAM permissions to read its own policy, so this tries one resource of each product instead.
    """
    async with platform_client(ScalewayLogin(inputs["secretKey"])) as client:
        try:
            await client.get(f"/instance/v1/zones/{inputs['zone']}/servers?project={inputs['projectId']}")
        except ScalewayError as error:
            if error.status != HTTPStatus.FORBIDDEN:  # A foundation's key needs no access to Instances.
                raise
        untried = dict(_PATHS)
        for item in (item for item in resources if item.type in untried):
            path = untried[item.type].format(*str(item.id).split("/"))
            try:
                await client.get(path)
                if must_delete and item.is_machine:
                    await client.patch(path, {})  # This changes nothing, but needs the permission to write.
            except ScalewayError as error:
                if error.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.BAD_REQUEST):
                    raise
            else:
                del untried[item.type]
    return ""
