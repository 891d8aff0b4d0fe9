"""Read the machines of a running cluster."""

import asyncio
from collections.abc import Iterable
from dataclasses import replace
from ipaddress import IPv4Address

from talos_stacks.clients.kubernetes import Client as KubernetesClient
from talos_stacks.clients.kubernetes import KubernetesError, nodes
from talos_stacks.clients.talos import Client, Credentials, address_map
from talos_stacks.clients.talos.hardware import read_addresses
from talos_stacks.core.errors import CliError
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.releases.versions import parse_tag
from talos_stacks.migration.sources.attributes import first_ipv4
from talos_stacks.migration.sources.secrets import documents_in
from talos_stacks.migration.talos import Machine, images_in
from talos_stacks.migration.talos.machine import IPV4_HINT
from talos_stacks.topology.addresses import is_private


async def read_machines(endpoint: IPv4Address, credentials: Credentials) -> list[Machine]:
    """Query every machine that has a Kubernetes Node."""
    address_map.use({}, address_map.Proxies([str(endpoint)]))
    async with WaitOptions(timeout=30).client_pool(credentials) as client_pool:
        control_plane = NodeRef(str(endpoint), str(endpoint))
        context, url = await client_pool.kubernetes_context(control_plane), client_pool.kubernetes_url(control_plane)
    try:
        async with KubernetesClient(url, context) as kubernetes:
            listed = {node.name: node for node in await nodes.nodes(kubernetes)}
    except KubernetesError as error:
        raise CliError(str(error)) from None
    addresses = {name: first_ipv4(*sorted(node.addresses)) for name, node in listed.items()}
    if without_address := [name for name, ip in addresses.items() if ip is None]:
        raise CliError(f"Node {without_address[0]} has no IPv4 address; {IPV4_HINT}")
    reads = (_read_machine(listed[name], ip, credentials) for name, ip in addresses.items() if ip)
    machines = await asyncio.gather(*reads)
    is_outside = any(machine.outer_address == endpoint != machine.address for machine in machines)
    return [machine if is_outside else replace(machine, outer_address=None) for machine in machines]


async def _read_machine(node: nodes.Node, ip: IPv4Address, credentials: Credentials) -> Machine:
    async with Client(str(ip), credentials, name=node.name) as client:
        text, disks, extensions, schematic_id, schematic = await asyncio.gather(
            client.machine_configuration(),
            client.disks(),
            client.extensions(),
            client.schematic(),
            client.schematic_yaml(),
        )
        running = await client.version()
        on_links = [address.partition("/")[0] for _, address in await read_addresses(client)]
    version = running.tag
    system_disk = next((disk for disk in disks if disk.system_disk), None)
    selectors = (
        {"serial": system_disk.serial, "wwid": system_disk.wwid, "busPath": system_disk.bus_path} if system_disk else {}
    )
    disk = next(({key: value} for key, value in selectors.items() if value), {})
    guess = {"extensions": [f"siderolabs/{name}" for name in extensions]} if extensions else {}
    configuration = parse_configuration(text, version)
    return Machine(
        str(ip),
        configuration,
        node.name,
        ip,
        disk,
        images=(*images_in(documents_in(schematic)), guess),  # older images do not record their schematic
        running_talos=parse_tag(version),
        running_tag=version,
        running_schematic=schematic_id,
        architecture=running.arch,
        node_addresses=node.addresses,
        talos_platform=running.platform,
        outer_address=_only_public({*node.addresses, *on_links} - {*configuration.vips}),
    )


def _only_public(addresses: Iterable[str]) -> IPv4Address | None:
    parsed = filter(None, map(first_ipv4, addresses))
    public = [one for one in parsed if not (is_private(one) or one.is_loopback or one.is_link_local)]
    return public[0] if len(public) == 1 else None
