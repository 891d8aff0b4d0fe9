"""Check each node's BMC, its virtual media, and that it manages the machine at the node's address. Changes nothing."""

import asyncio
from collections.abc import Collection, Iterator, Mapping

from talos_stacks.cli.commands.doctor.hardware import new_nodes
from talos_stacks.cli.commands.doctor.network import is_reachable
from talos_stacks.cli.commands.doctor.results import CheckTarget, failure, notice
from talos_stacks.cli.deployed.bmcs import read_secrets, stack_with_bmcs
from talos_stacks.cli.deployed.cluster_context import load_topology
from talos_stacks.cli.errors import CliError
from talos_stacks.clients.talos import Client, TalosError
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.engine.tools import PULUMI, find_tool
from talos_stacks.findings import Finding, Location, Severity
from talos_stacks.lifecycle.servers.spec import BootIso, check_redfish_extra
from talos_stacks.topology import Bmc, Node, Topology
from talos_stacks.topology.platforms import platform_secrets
from talos_stacks.topology.platforms.bare_metal.settings import bmc_of

_TIMEOUT_SECONDS = 5.0


def check_bmcs(subject: CheckTarget) -> Iterator[Finding]:
    """Yield one result for each BMC. They are contacted only if the stack has their credentials."""
    if subject.prepared is None or not any(map(bmc_of, subject.prepared.plan.topology.nodes)):
        return
    if problem := next(check_redfish_extra(subject.prepared.plan.topology), None):
        yield failure("bmc", problem.removeprefix("bmc: "))
        return
    try:
        if find_tool(PULUMI) is None:
            raise CliError("pulumi is not installed yet, so the secrets cannot be decrypted")
        topology = load_topology(stack_with_bmcs(subject.prepared.file))
        secrets = read_secrets(subject.prepared.file, platform_secrets(topology))
    except CliError as error:
        yield notice("bmc", f"not checked: {str(error).splitlines()[0]}")
        return
    yield from asyncio.run(diagnose_bmcs(topology, secrets, new_nodes(subject.prepared)))


async def diagnose_bmcs(topology: Topology, secrets: Mapping[str, str], new: Collection[str]) -> list[Finding]:
    """Check the BMCs concurrently. ``new`` names the nodes that were never configured."""
    bmcs = [(node, bmc) for node in topology.nodes if (bmc := bmc_of(node))]
    return await asyncio.gather(*(_diagnose(topology, *it, secrets, is_new=it[0].name in new) for it in bmcs))


async def _diagnose(topology: Topology, node: Node, bmc: Bmc, secrets: Mapping[str, str], *, is_new: bool) -> Finding:
    from talos_stacks.clients.redfish import RedfishError  # these need sushy
    from talos_stacks.lifecycle.servers.run import connect, identity_mismatch, in_thread

    def result(severity: Severity, message: str, hint: str = "") -> Finding:
        return Finding(Location(), f"{node.name}: {message}", hint, check="bmc", severity=severity)

    redfish, responds = connect(bmc, secrets), await in_thread(is_reachable, node)
    try:
        server, images = await in_thread(redfish.read), await in_thread(redfish.inserted_images)
        if not responds:
            await in_thread(redfish.check_can_boot)
    except RedfishError as error:  # no update needs the BMC of a running node
        return result(Severity.WARNING if responds and not is_new else Severity.ERROR, error.message, error.hint)
    if responds:
        async with Client(str(node.address), None, name=node.name, timeout=_TIMEOUT_SECONDS) as client:
            try:
                mismatch = await identity_mismatch(server, client)
            except TalosError:  # it is not in maintenance mode
                mismatch = "its server is powered off, but another machine has its address" if server.is_off else ""
        if mismatch:
            return result(Severity.ERROR, mismatch, "correct its address or bmc.url")
        return result(Severity.PASSED, f"{server}; powered on, with a virtual CD drive")
    if not is_new:
        state = "powered off" if server.is_off else f"powered on, but unreachable on port {TALOS_API_PORT}"
        hint = f"start or repair it, or run `talos-stacks replace {node.name}`, which erases its system disk with /var"
        return result(Severity.ERROR, f"{server} is {state}", hint)
    if server.is_off:
        return result(Severity.PASSED, f"{server}; powered off, with a virtual CD drive; `up` boots it")
    if BootIso.of(topology, node).is_among(images):
        return result(Severity.WARNING, f"{server} has the node's ISO, but does not respond yet", "check its console")
    hint = (
        f"if that is the right server, power it off, or run `talos-stacks up --power-cycle {node.name}`;"
        " either way, `up` installs Talos over the data on its install disk"
    )
    return result(Severity.ERROR, f"{server} is powered on, but is not in maintenance mode at {node.address}", hint)
