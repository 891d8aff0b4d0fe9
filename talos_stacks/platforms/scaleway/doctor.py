"""Check Scaleway: the API key and its permissions, the network resources, and the Instance types and their quota."""

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.scaleway import Client, ScalewayError
from talos_stacks.findings import Finding, Location, Severity, join_names, plural
from talos_stacks.platforms.checks import (
    Access,
    Checks,
    cannot_connect,
    check_machine_size,
    notice,
    problem,
    run_checks,
    unchecked,
)
from talos_stacks.platforms.clients import ScalewayLogin, platform_client
from talos_stacks.platforms.scaleway.checks import check_type, read_offers
from talos_stacks.topology import ScalewayNode, ScalewaySettings, Topology
from talos_stacks.topology.platforms.scaleway.foundation import Foundation

_SECRET_KEY = "scalewaySecretKey"  # noqa: S105 - the name of a config key
_FORMATS = {
    "scalewayAccessKey": (r"SCW[A-Z0-9]{17}", "SCW and 17 more characters"),
    _SECRET_KEY: (r"[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}", "a UUID"),
}
_LISTS = {
    "InstancesFullAccess": "/instance/v1/zones/{zone}/servers?project={project}",
    "BlockStorageFullAccess": "/block/v1/zones/{zone}/volumes?project_id={project}",
    "VPCFullAccess": "/vpc/v2/regions/{region}/vpcs?project_id={project}",
    "PrivateNetworksFullAccess": "/vpc/v2/regions/{region}/private-networks?project_id={project}",
    "IPAMFullAccess": "/ipam/v1/regions/{region}/ips?project_id={project}",
    "VPCGatewayFullAccess": "/vpc-gw/v2/zones/{zone}/gateways?project_id={project}",
    "LoadBalancersFullAccess": "/lb/v1/zones/{zone}/lbs?project_id={project}",
    "RelationalDatabasesFullAccess": "/rdb/v1/regions/{region}/instances?project_id={project}",
}
"""A list that each permission set allows reading."""
_QUOTA_WORDS = {"cp", "count", "instances", "servers", "type"}
"""The words around the Instance type in a quota's name, such as ``cp_servers_type_PRO2_XS``. They are undocumented."""
_ByType = Mapping[str, Sequence[ScalewayNode]]
_UNCHECKED = "write permissions, Object Storage, and the quota of everything but Instances"


async def check(topology: Topology, access: Access) -> list[Finding]:
    """Run the checks for a cluster."""
    settings = topology.platform
    assert isinstance(settings, ScalewaySettings)  # noqa: S101 - the caller selects this module by kind
    deployed = access.deployed("scaleway", "Server")
    by_zone: dict[str, dict[str, list[ScalewayNode]]] = {}
    for node in topology.nodes:  # An Instance keeps running after its type is withdrawn.
        current = deployed.get(node.name, {}).get("type", "")
        if isinstance(node, ScalewayNode) and not node.adopt and current.upper() != node.type.upper():
            zone = deployed.get(node.name, {}).get("zone") or settings.zone_of(node)
            by_zone.setdefault(zone, {}).setdefault(node.type, []).append(node)
    needed = {"InstancesFullAccess", "BlockStorageFullAccess", "PrivateNetworksFullAccess", "IPAMFullAccess"}
    needed.add("VPCGatewayFullAccess")
    needed |= {"VPCFullAccess"} if settings.makes_a_network else set()
    needed |= {"LoadBalancersFullAccess"} if settings.load_balancer else set()

    def checks(client: Client) -> Checks:
        return {
            "networks": (_check_networks(client, settings, access), "everything that the stack file names exists"),
            "instance types": (_check_types(client, topology, by_zone), "they exist, and are in stock"),
            "quota": (_check_quota(client, settings, by_zone), "enough for the Instances that the next update adds"),
        }

    return await _run(settings, access, needed, checks)


async def check_foundation(foundation: Foundation, access: Access) -> list[Finding]:
    """Check the API key of a foundation."""
    needed = {"VPCFullAccess", "PrivateNetworksFullAccess", "IPAMFullAccess"} if foundation.network else set()
    needed |= {"VPCGatewayFullAccess"} if foundation.gateway else set()
    needed |= {"RelationalDatabasesFullAccess"} if foundation.database else set()
    return await _run(foundation, access, needed, lambda _: {})


async def _run(
    place: ScalewaySettings | Foundation, access: Access, needed: set[str], checks: Callable[[Client], Checks]
) -> list[Finding]:
    malformed: list[Finding] = []
    for key, (pattern, description) in _FORMATS.items():
        if not re.fullmatch(pattern, access.secrets[key]):
            malformed += cannot_connect("scaleway", f"{key} is not {description}", access.secret_hint(key))
    if malformed:
        return malformed
    async with platform_client(ScalewayLogin(access.secrets[_SECRET_KEY])) as client:
        urls = (url.format(zone=place.zone, region=place.region, project=place.project) for url in _LISTS.values())
        errors = dict(zip(_LISTS, await asyncio.gather(*(_failure(client.get(url)) for url in urls)), strict=True))
        if rejected := next((e for e in errors.values() if e and e.status == HTTPStatus.UNAUTHORIZED), None):
            return cannot_connect("scaleway", rejected, access.secret_hint(_SECRET_KEY))
        if all(error and error.status is None for error in errors.values()):
            return cannot_connect("scaleway", next(iter(errors.values())), "check the network path to api.scaleway.com")
        permissions = _check_permissions({name: error for name, error in errors.items() if error and name in needed})
        results = await run_checks(
            {"privileges": (permissions, "the key may read the products that it needs"), **checks(client)},
            ScalewayError,
        )
    accepted = Finding(
        Location(), f"the API in {place.zone} accepts the key", "", check="scaleway", severity=Severity.PASSED
    )
    return [accepted, *results, unchecked(_UNCHECKED)]


async def _failure(request: Awaitable[object]) -> ScalewayError | None:
    try:
        await request
    except ScalewayError as error:
        return error
    return None


async def _check_permissions(errors: Mapping[str, ScalewayError]) -> AsyncIterator[Finding]:
    if denied := [name for name, error in errors.items() if error.status == HTTPStatus.FORBIDDEN]:
        hint = (
            "add them to the key's IAM policy, or correct `project`; see docs/how-to/scaleway.md#1-prepare-the-project"
        )
        yield problem(f"the key lacks {join_names(denied)} in the project", hint)
    for name, error in errors.items():
        if name not in denied:
            yield notice(f"not checked: {name}: {error}", "check `project` and `zone`")


async def _check_networks(client: Client, settings: ScalewaySettings, access: Access) -> AsyncIterator[Finding]:
    gateways, vpc = f"/vpc-gw/v2/zones/{settings.zone}", f"/vpc/v2/regions/{settings.region}"
    references = (
        ("platform.gateway.ip", f"{gateways}/ips", settings.gateway.ip),
        ("platform.gateway.id", f"{gateways}/gateways", settings.gateway.id),
        ("platform.vpc", f"{vpc}/vpcs", settings.vpc),
        ("platform.privateNetwork", f"{vpc}/private-networks", settings.private_network),
    )
    for key, collection, resource_id in (reference for reference in references if reference[2]):
        try:
            resource = await client.get(f"{collection}/{resource_id}")
        except ScalewayError as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            yield problem(f"{key}: {resource_id} does not exist in {settings.zone}", f"correct {key} or platform.zone")
            continue
        if key != "platform.gateway.ip":
            continue
        if resource["address"] != str(settings.gateway.address):
            message = f"{key} has the address {resource['address']}, not {settings.gateway.address}"
            yield problem(message, "correct platform.gateway.address")
        if resource.get("gateway_id") and not access.deployed("scaleway", "PublicGateway"):
            message = f"{key} is in use by the gateway {resource['gateway_id']}"
            yield problem(message, "reserve another address with `scw vpc-gw ip create`")


async def _check_types(client: Client, topology: Topology, by_zone: Mapping[str, _ByType]) -> AsyncIterator[Finding]:
    for zone, by_type in by_zone.items():
        offers = await read_offers(zone, client)
        for name, nodes in by_type.items():
            findings = [finding for node in nodes for finding in check_type(topology, node, offers)]
            if offer := offers.types.get(name):
                findings += check_machine_size(name, nodes, offer.cpus, offer.memory)
            for finding in findings:
                yield finding


async def _check_quota(
    client: Client, settings: ScalewaySettings, by_zone: Mapping[str, _ByType]
) -> AsyncIterator[Finding]:
    """Check the Organization's quota of each type. Only the Instances that the key sees in these zones count."""
    if not by_zone:
        return
    console = "compare the stack with Organization > Quotas in the console"
    used = {}
    try:
        organization = (await client.get(f"/account/v3/projects/{settings.project}"))["organization_id"]
        quotas = [entry async for entry in client.listed("/iam/v1alpha1/quota", "quota", organization_id=organization)]
        for zone in dict.fromkeys((settings.zone, *by_zone)):
            dashboard = await client.get(f"/instance/v1/zones/{zone}/dashboard?organization={organization}")
            used[zone] = dashboard["dashboard"]["servers_by_types"]
    except ScalewayError as error:
        if error.status != HTTPStatus.FORBIDDEN:
            raise
        yield notice("not checked: the key may not read the Organization's quotas", console)
        return
    for zone, by_type in by_zone.items():
        for name in by_type:
            quota = next((entry for entry in quotas if _words(entry["name"]) == _words(name)), None)
            if quota is None:
                yield notice(f"not checked: no quota is named after {name}", console)
                continue
            entry = _entry_for(quota, zone, settings.region)
            zones = [zone] if entry.get("zone") else list(used)
            added = sum(len(by_zone.get(counted, {}).get(name, ())) for counted in zones)
            in_use = sum(used[counted].get(name, 0) for counted in zones)
            if (limit := entry.get("limit")) is not None and in_use + added > limit:
                message = f"the update adds {plural(added, f'{name} Instance')}, but {in_use} of {limit} are in use"
                hint = "verify the Organization's identity, ask for a larger quota, or choose another type"
                yield problem(f"{zone}: {message}" if entry.get("zone") else message, hint)


def _words(name: str) -> list[str]:
    return [word for word in re.split(r"[-_]", name.lower()) if word not in _QUOTA_WORDS]


def _entry_for(quota: Mapping[str, Any], zone: str, region: str) -> Mapping[str, Any]:
    """Return the part of a quota whose ``limit`` applies in a zone. The top-level ``limit`` is deprecated."""
    local = (
        entry
        for entry in quota.get("limits") or ()
        if entry.get("global") or entry.get("zone") == zone or entry.get("region") == region
    )
    return next(local, quota)
