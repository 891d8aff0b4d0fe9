"""Calls to the BMC of a node, and the checks that `doctor` runs with them. This module needs sushy."""

import asyncio
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from talos_stacks.clients.redfish import Redfish, RedfishError, RedfishSystem
from talos_stacks.clients.talos import Client, TalosError
from talos_stacks.clients.talos.hardware import read_identity
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.findings import Finding, Location, Severity
from talos_stacks.platforms.bare_metal.servers import BootIso, identifiers, is_reachable
from talos_stacks.topology import Bmc, Node, Topology
from talos_stacks.topology.platforms.bare_metal.settings import bmc_of

_TIMEOUT_SECONDS = 5.0
_THREADS = ThreadPoolExecutor(32, "redfish")
"""Separate from the default executor, in which slow BMCs would hold up the calls to Pulumi."""


def connect(bmc: Bmc, secrets: Mapping[str, str]) -> Redfish:
    """Return the client for a BMC. It connects on its first call."""
    username, password = secrets[bmc.username_secret], secrets[bmc.password_secret]
    return Redfish(bmc.origin, bmc.system, username, password, ca=bmc.ca, fingerprint=bmc.fingerprint)


async def in_thread[**P, T](call: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
    """Run a blocking call to a BMC."""
    return await asyncio.get_running_loop().run_in_executor(_THREADS, partial(call, *args, **kwargs))


async def identity_mismatch(server: RedfishSystem, client: Client) -> str:
    """Return why the server may not be the machine that the client reaches, or an empty string. Raises TalosError."""
    uuid, serial = await read_identity(client)
    if identifiers(server.uuid, server.serials) & identifiers(uuid, [serial]):
        return ""
    reported = RedfishSystem("", uuid, (serial,) if serial else (), is_off=False, boots_from_cd=False)
    return f"its BMC manages {server}, but Talos at its address reports {reported}"


async def diagnose_bmcs(topology: Topology, secrets: Mapping[str, str], new: Collection[str]) -> list[Finding]:
    """Check the BMCs concurrently. ``new`` names the nodes that were never configured."""
    bmcs = [(node, bmc) for node in topology.nodes if (bmc := bmc_of(node))]
    return await asyncio.gather(*(_diagnose(topology, *it, secrets, is_new=it[0].name in new) for it in bmcs))


async def _diagnose(topology: Topology, node: Node, bmc: Bmc, secrets: Mapping[str, str], *, is_new: bool) -> Finding:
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
