"""The rules for what a stack needs from Scaleway: an Instance's type, and the permissions of the credential."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.scaleway import Client, ScalewayError, ServerType, server_types, shortages
from talos_stacks.core import tokens
from talos_stacks.findings import Finding, Severity, did_you_mean
from talos_stacks.platforms.clients import ScalewayLogin, platform_client
from talos_stacks.state import StateIndex, StateResource
from talos_stacks.topology import ScalewayNode, Topology

_PATHS = {
    tokens.SCALEWAY_SERVER: "/instance/v1/zones/{}/servers/{}",
    tokens.SCALEWAY_DATABASE: "/rdb/v1/regions/{}/instances/{}",
    f"{tokens.SCALEWAY_NETWORK_PREFIX}privateNetwork:PrivateNetwork": "/vpc/v2/regions/{}/private-networks/{}",
}


@dataclass(frozen=True)
class Offers:
    """A zone's Instance types, and the names of those that are out of stock."""

    zone: str
    types: Mapping[str, ServerType]
    shortages: Collection[str]


async def read_offers(zone: str, client: Client) -> Offers:
    """Return what a zone offers. Raises ScalewayError."""
    return Offers(zone, await server_types(client, zone), await shortages(client, zone))


def check_type(
    topology: Topology,
    node: ScalewayNode,
    offers: Offers,
    *,
    resized_from: str = "",
    shortage: Severity = Severity.ERROR,
) -> Iterator[Finding]:
    """Check that an Instance can start with its type. The provider finds out only after it has stopped the old one.

    ``resized_from`` is the type of an Instance that stays. ``shortage`` is the severity of a type that is out of stock.
    """
    path, zone = (*topology.place_of(node), "type"), offers.zone
    offer, old = offers.types.get(node.type), offers.types.get(resized_from)
    others = f"`scw instance server-type list zone={zone}`"
    if offer is None:
        message = f"is not an Instance type in {zone}{did_you_mean(node.type.upper(), offers.types)}"
        yield Finding.at(path, node.type, message, f"use one from {others}")
    elif offer.architecture != (architecture := topology.architecture_of(node)):
        message = f"is an {offer.architecture} type, but the node's image is for {architecture}"
        yield Finding.at(path, node.type, message, f"use an {architecture} type, or an image for {offer.architecture}")
    elif old and old.architecture != architecture:
        message = f"is an {offer.architecture} type, and an Instance cannot change its architecture"
        hint = "add a new node of this type, and retire the old one, which erases it and all its volumes"
        yield Finding.at(path, node.type, message, hint)
    elif node.type in offers.shortages:
        finding = Finding.at(path, node.type, f"is out of stock in {zone}", f"wait, or use another one from {others}")
        yield replace(finding, severity=shortage)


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
