"""Check the disks and links of the machines in maintenance mode, and each node's BMC. Nothing is changed."""

import asyncio
from collections.abc import Iterator

from talos_stacks.clients.talos import Client, TalosError
from talos_stacks.core import tokens
from talos_stacks.core.errors import CliError
from talos_stacks.engine import backend
from talos_stacks.engine.cluster.bmcs import read_secrets, stack_with_bmcs
from talos_stacks.engine.cluster.context import load_topology
from talos_stacks.engine.configs.rendered_configs import PreparedStack
from talos_stacks.engine.doctor.results import CheckTarget, failure, notice, passed
from talos_stacks.engine.tools import PULUMI, find_tool
from talos_stacks.findings import Finding, plural
from talos_stacks.lifecycle.inspection.fit import REJECTED, Fit, check_fit
from talos_stacks.lifecycle.inspection.recorded_machines import RecordedMachines
from talos_stacks.machineconfig.placeholder import has_placeholder, with_all_markers
from talos_stacks.platforms.bare_metal.servers import check_redfish_extra
from talos_stacks.project.inventory import InventoryError
from talos_stacks.state import StateIndex
from talos_stacks.topology import Node
from talos_stacks.topology.platforms import platform_secrets
from talos_stacks.topology.platforms.bare_metal.settings import bmc_of

_CONCURRENCY = 64
_TIMEOUT_SECONDS = 5.0


def check_hardware(subject: CheckTarget) -> Iterator[Finding]:
    """Run the hardware check of `up` on each machine in maintenance mode."""
    prepared = subject.prepared
    if prepared is None or prepared.plan.topology.platform.kind != "bare-metal":
        return
    try:
        results = asyncio.run(_check_all(prepared, _new_nodes(prepared)))
    except InventoryError as error:
        results = [[failure("hardware", str(error))]]
    yield from (finding for result in results for finding in result)
    if good := results.count([]):
        yield passed("hardware", f"the disks and links of {plural(good, 'new machine')} fit")


async def _check_all(prepared: PreparedStack, new: set[str]) -> list[list[Finding]]:
    topology, slots = prepared.plan.topology, asyncio.Semaphore(_CONCURRENCY)
    recorded = RecordedMachines(prepared.file.folder, prepared.file.name, topology)

    async def check(node: Node) -> list[Finding] | None:
        async with slots, Client(str(node.address), None, name=node.name, timeout=_TIMEOUT_SECONDS) as client:
            try:
                await client.version()
            except TalosError:  # it is configured, or `check_nodes` reports it
                return None
            config = prepared.without_secrets(node)
            if config is None:
                return [notice("hardware", f"{node.name}: only `up` can check it, with its secrets")]
            try:
                if other := await recorded.mismatch(client, node):
                    message = f"{node.name}: expected {other.waiting_for}, but found {other.seen}"
                    return [failure("hardware", message, other.hint)]
                is_new = node.name in new
                reinstalls = is_new and bmc_of(node) is not None
                fit = await check_fit(
                    client, topology, node, config, dry_run=is_new, reinstalls=reinstalls, rejoins=not is_new
                )
                return list(_diagnose(node, fit, config))
            except TalosError as error:
                return [notice("hardware", f"not checked: {error}")]

    results = await asyncio.gather(*map(check, topology.nodes))
    return [result for result in results if result is not None]


def _new_nodes(prepared: PreparedStack) -> set[str]:
    """Return the nodes that are known never to have been configured. At any other address, an impostor may answer."""
    topology = prepared.plan.topology
    if topology.secrets.import_from or find_tool(PULUMI) is None:
        return set()
    try:
        applies = StateIndex(backend.resources(prepared.file)).existing(tokens.CONFIGURATION_APPLY)
    except CliError:  # `check_backend` reports it
        return set()
    configured = {apply.inputs["node"] for apply in applies.values()}
    return {node.name for node in topology.nodes if str(node.address) not in configured}


def _diagnose(node: Node, fit: Fit, config: str) -> Iterator[Finding]:
    """A fault that a placeholder may have caused is only a notice. The last one lists the hardware."""
    for fault in fit.faults:
        message = f"{node.name}: {fault.subject}: {fault.problem}"
        is_certain = fault.blocks and not has_placeholder(config if fault.subject == REJECTED else message)
        hint = "\n".join([fault.hint, *(fit.describe_hardware() if fault is fit.faults[-1] else ())])
        report = failure if is_certain else notice
        yield report("hardware", with_all_markers(message), hint)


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
    from talos_stacks.platforms.bare_metal.bmc import diagnose_bmcs  # needs sushy

    yield from asyncio.run(diagnose_bmcs(topology, secrets, _new_nodes(subject.prepared)))
