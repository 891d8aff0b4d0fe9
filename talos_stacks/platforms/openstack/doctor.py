"""Check OpenStack: the login, its services, and the flavors, zones, volume types and networks in the stack file."""

from collections.abc import AsyncIterator, Iterator, Mapping
from http import HTTPStatus
from ipaddress import ip_network
from typing import Any

from talos_stacks.clients.openstack import CloudError, FloatingIp, Session
from talos_stacks.findings import Finding, join_names
from talos_stacks.platforms.checks import (
    Access,
    cannot_connect,
    check_machine_size,
    choose_from,
    notice,
    problem,
    run_checks,
    unchecked,
)
from talos_stacks.platforms.clients import openstack_login, platform_client
from talos_stacks.platforms.openstack.checks import check_flavor, check_port, check_zone
from talos_stacks.platforms.openstack.project import Project, quota_checks
from talos_stacks.state import StateIndex
from talos_stacks.topology import OpenStackSettings, Topology

_SECRET = "openstackSecret"  # noqa: S105 - the name of a config key
_NOT_VISIBLE = {HTTPStatus.NOT_FOUND, HTTPStatus.FORBIDDEN}
_PORT_SECURITY = "port_security_enabled"
_UNCHECKED = "whether enough hosts have room for the servers, and the quota of images and of each volume type"


async def check(topology: Topology, access: Access) -> list[Finding]:
    """Log in, and run all checks."""
    settings, secret = topology.platform, access.secrets[_SECRET]
    assert isinstance(settings, OpenStackSettings)  # noqa: S101 - the caller selects this module by kind
    session = platform_client(openstack_login(settings, secret), StateIndex(access.state))
    try:
        token = await session.log_in()
    except CloudError as error:
        hint = "check platform.authUrl, the network path to it, and that the cloud's CA is in the trust store"
        if error.is_permanent:
            key = "user" if settings.user else "applicationCredential"
            hint = f"check platform.{key}, or {access.secret_hint(_SECRET)}"
        return cannot_connect("openstack", error, hint)
    if not session.has_service("compute"):
        regions = {str(each["region_id"]) for service in token.get("catalog", ()) for each in service["endpoints"]}
        hint = f"correct platform.region; {choose_from(settings.region, regions)}"
        return cannot_connect("openstack", f"the region {settings.region} has no compute service", hint)
    project = Project(session, token["project"]["id"], topology, settings, access)
    roles = sorted(role["name"] for role in token.get("roles", ()))
    checks = {
        "openstack": (_check_services(project), f"project {token['project']['name']} in {settings.region}"),
        "privileges": (_check_roles(roles), f"roles: {join_names(roles)}"),
        "flavors": (_check_flavors(project), "they exist, and are large enough"),
        "networks": (_check_networks(project), "everything that the stack file names exists"),
    }
    if settings.gateway:
        checks["port forwards"] = (_check_gateway(session, str(settings.gateway.address)), "the cloud offers them")
    if any(settings.zone_of(node) for node in project.nodes):
        checks["zones"] = (_check_zones(project), "they are available")
    if types := {volume.type for _, volume in project.new_volumes() if volume.type}:
        checks["volume types"] = (_check_volume_types(project, types), "they exist")
    results = await run_checks({**checks, **quota_checks(project)}, CloudError)
    return [*results, unchecked(_UNCHECKED)]


async def _check_roles(roles: list[str]) -> AsyncIterator[Finding]:
    if not {role.lower() for role in roles} & {"member", "_member_", "manager", "admin"}:
        message = f"the credentials have the roles {join_names(roles)}, but not member"
        # A cloud's own policies may give other roles the same rights.
        report = problem if roles == ["reader"] else notice
        yield report(message, "use credentials with the role member")


async def _check_gateway(session: Session, address: str) -> AsyncIterator[Finding]:
    try:
        await FloatingIp(session, address).rules()
    except CloudError as error:
        reason, _, hint = str(error).partition("; ")
        yield problem(f"platform.gateway.address: {address}: {reason}", hint or "try again")


async def _check_services(project: Project) -> AsyncIterator[Finding]:
    settings, session = project.settings, project.session
    needed = {"image": "boot images", "network": "ports"}
    if any(project.new_volumes()):
        needed[session.volume_service] = "`bootVolume` and `volumes`"
    if settings.load_balancer or settings.load_balancer_pool:
        needed["load-balancer"] = "`loadBalancer` and `loadBalancerPool`"
    for service, purpose in needed.items():
        if not session.has_service(service):
            hint = f"it is needed for {purpose}; do without them, or choose another region"
            yield problem(f"the region {settings.region} has no {service} service", hint)
    version = await session.compute_version()
    for minimum, key in _microversions(project):
        if int(version.partition(".")[2] or 0) < minimum:
            yield problem(f"the compute API has version {version}, and {key} needs 2.{minimum}", "do without it")


def _microversions(project: Project) -> Iterator[tuple[int, str]]:
    """Yield the minor compute API versions that the provider requests, with the setting that causes it."""
    settings = project.settings
    if any(settings.server_groups.policy_of(node.machine_type).startswith("soft-") for node in project.nodes):
        yield 15, "soft-anti-affinity in `serverGroups`"
    if any((boot := settings.boot_volume_of(node)) and boot.type for node in project.new_nodes):
        yield 67, "`bootVolume.type`"


async def _check_flavors(project: Project) -> AsyncIterator[Finding]:
    flavors = await project.flavors()
    # A server keeps running after its flavor is withdrawn.
    changing = [node for node in project.nodes if not node.adopt and project.flavor_of(node) != node.flavor]
    for node in changing:
        needs_disk, flavor = not project.settings.boot_volume_of(node), flavors.get(node.flavor)
        for finding in check_flavor(project.topology, node, flavor, needs_disk=needs_disk, known=flavors):
            yield finding
    for name in dict.fromkeys(node.flavor for node in changing if node.flavor in flavors):
        nodes, flavor = [node for node in changing if node.flavor == name], flavors[name]
        for finding in check_machine_size(f"flavor {name}", nodes, flavor["vcpus"], flavor["ram"] * 2**20):
            yield finding


async def _check_zones(project: Project) -> AsyncIterator[Finding]:
    listed = await project.session.get("compute", "/os-availability-zone", "list availability zones")
    available = sorted(zone["zoneName"] for zone in listed["availabilityZoneInfo"] if zone["zoneState"]["available"])
    for node in project.new_nodes:
        if zone := project.settings.zone_of(node):
            for finding in check_zone(project.topology, node, zone, available):
                yield finding


async def _check_volume_types(project: Project, types: set[str]) -> AsyncIterator[Finding]:
    session = project.session
    listed = (await session.get(session.volume_service, "/types", "list volume types"))["volume_types"]
    names = {entry["name"] for entry in listed}
    for name in sorted(types - names - {entry["id"] for entry in listed}):
        yield problem(f"the project has no volume type {name}", f"correct `type`; {choose_from(name, names)}")


async def _check_networks(project: Project) -> AsyncIterator[Finding]:
    settings, session = project.settings, project.session
    for key, path in _references(project).items():
        service = "load-balancer" if path.startswith("lbaas/") else "network"
        if not session.has_service(service):
            continue
        try:
            (resource,) = (await session.get(service, f"/v2.0/{path}", f"show {key}")).values()
        except CloudError as error:
            if error.status not in _NOT_VISIBLE:
                raise
            yield problem(str(error), f"correct {key}, or use credentials of the project that owns it")
            continue
        if mismatch := _mismatch(project, key, resource):
            yield problem(f"{key}: {mismatch}", "correct the stack file")
    async for finding in _check_ports(project):
        yield finding
    if address := settings.floating_address:
        path = f"/v2.0/floatingips?floating_ip_address={address}"
        if not (await session.get("network", path, "list floating IPs"))["floatingips"]:
            hint = "create one with `openstack floating ip create`, and set it in platform.floatingAddress"
            yield problem(f"the project has no floating IP {address}", hint)


async def _check_ports(project: Project) -> AsyncIterator[Finding]:
    """A port may still be attached to the kubeadm server that its node replaces, so its device is not checked."""
    for node in project.nodes:
        if node.port and project.session.has_service("network"):
            for finding in check_port(project.topology, node, await _port_addresses(project.session, node.port)):
                yield finding


async def _port_addresses(session: Session, port_id: str) -> list[str] | None:
    try:
        port = (await session.get("network", f"/v2.0/ports/{port_id}", "show the port"))["port"]
    except CloudError as error:
        if error.status not in _NOT_VISIBLE:
            raise
        return None
    return [entry["ip_address"] for entry in port["fixed_ips"]]


def _references(project: Project) -> dict[str, str]:
    """Return the API path of each resource that the stack file names by ID, by its key."""
    settings, network = project.settings, project.settings.network
    references = [
        ("platform.externalNetwork", "networks", settings.external_network),
        ("platform.network.id", "networks", network and network.id),
        ("platform.network.subnet", "subnets", network and network.subnet),
        ("platform.network.ipv6Subnet", "subnets", network and network.ipv6_subnet),
        ("platform.vipPort", "ports", settings.vip_port),
        ("platform.loadBalancerPool", "lbaas/pools", settings.load_balancer_pool),
        *((f"platform.securityGroups[{i}]", "security-groups", g) for i, g in enumerate(settings.security_groups)),
    ]
    return {key: f"{collection}/{resource_id}" for key, collection, resource_id in references if resource_id}


def _mismatch(project: Project, key: str, resource: Mapping[str, Any]) -> str:
    """Describe how an existing resource contradicts the stack file; empty if it does not."""
    network, ranges = project.settings.network, project.topology.network.nodes
    if key == "platform.externalNetwork" and not resource.get("router:external"):
        return f"the network {resource['name']} is not external"
    if key == "platform.network.id" and project.settings.has_security_groups and not resource.get(_PORT_SECURITY, True):
        return "the network has no port security, but platform.network.portSecurity is not false"
    if network and "cidr" in resource:
        if resource["network_id"] != network.id:
            return f"the subnet belongs to the network {resource['network_id']}"
        if ip_network(resource["cidr"]) not in ranges:
            return f"the subnet is {resource['cidr']}, but network.nodes is {join_names(ranges)}"
    return ""
