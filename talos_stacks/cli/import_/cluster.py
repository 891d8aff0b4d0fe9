"""`talos-stacks import cluster`: from the machines themselves."""

import argparse
import asyncio
from ipaddress import IPv4Address

from talos_stacks.cli import running_configs as running
from talos_stacks.cli.cluster_context import answered
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.import_.common import EXIT_CODES, address, options_of, take_over
from talos_stacks.cli.options import Parsers, command, talosconfig_option
from talos_stacks.clients.kubernetes import Client as KubernetesClient
from talos_stacks.clients.kubernetes import KubernetesError, nodes
from talos_stacks.clients.talos import Client, Credentials
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.node.spec import Machine as Plane
from talos_stacks.machinery import parse_configuration
from talos_stacks.migration.talos import Machine

_ABOUT = """Asks a control plane which machines there are, and each of them for its configuration, its disk and its
system extensions. That takes a talosconfig with the role os:admin: configurations hold secrets."""
_EPILOG = f"""examples:
  talos-stacks import cluster 10.0.0.11 --talosconfig talosconfig --name prod
  talos-stacks import cluster 10.0.0.11 --talosconfig talosconfig --name prod --out .

{EXIT_CODES}"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "cluster", run, summary="from the machines", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("endpoint", type=IPv4Address, metavar="ADDRESS", help="the address of a control plane")
    talosconfig_option(parser)
    options_of(parser, with_machines=False)


def run(options: argparse.Namespace) -> int:
    """Ask, and make the stack."""
    if options.talosconfig is None:
        raise CliError("name the talosconfig of the cluster: --talosconfig FILE")
    credentials = running.talosconfig(options.talosconfig)
    return take_over(options, answered(lambda: _machines(options.endpoint, credentials)))


async def _machines(endpoint: IPv4Address, credentials: Credentials) -> list[Machine]:
    """Ask every machine that has a Node."""
    async with Patience(timeout=30).fleet(credentials) as fleet:
        plane = Plane(str(endpoint), str(endpoint))
        context, url = await fleet.kubernetes_context(plane), fleet.kubernetes_url(plane)
    try:
        async with KubernetesClient(url, context) as kubernetes:
            found = {each.name: address(*sorted(each.addresses)) for each in await nodes.nodes(kubernetes)}
    except KubernetesError as error:
        raise CliError(str(error)) from None
    if silent := [name for name, where in found.items() if where is None]:
        raise CliError(f"the Node {silent[0]} has no IPv4 address")
    return list(await asyncio.gather(*(_machine(name, where, credentials) for name, where in found.items() if where)))


async def _machine(name: str, where: IPv4Address, credentials: Credentials) -> Machine:
    async with Client(str(where), credentials, name=name) as client:
        text, disks, extensions = await asyncio.gather(
            client.machine_configuration(), client.disks(), client.extensions()
        )
        version = (await client.version()).tag
    own = next((disk for disk in disks if disk.system_disk), None)
    selectors = {"serial": own.serial, "wwid": own.wwid, "busPath": own.bus_path} if own else {}
    disk = next(({key: value} for key, value in selectors.items() if value), {})
    image = {"extensions": [f"siderolabs/{each}" for each in extensions]} if extensions else {}
    return Machine(str(where), parse_configuration(text, version), name, where, disk, (image,))
