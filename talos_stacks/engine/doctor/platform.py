"""Query the stack's platform or its bare-metal machines, read-only, for what the next update needs."""

import asyncio
import os
from collections.abc import Callable, Coroutine, Iterable, Iterator
from dataclasses import replace
from functools import partial
from importlib import import_module

from talos_stacks.clients.talos import Client, TalosError
from talos_stacks.core import tokens
from talos_stacks.core.errors import CliError
from talos_stacks.engine import backend
from talos_stacks.engine.cluster.bmcs import read_secrets, stack_with_bmcs
from talos_stacks.engine.cluster.context import load_topology
from talos_stacks.engine.configs.rendered_configs import PreparedStack
from talos_stacks.engine.doctor.results import CheckTarget, failure, notice, passed
from talos_stacks.engine.labs import is_inside_lab
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.engine.tools import PULUMI, find_tool
from talos_stacks.engine.workspace.foundations import read_foundation
from talos_stacks.findings import Finding, join_names, plural
from talos_stacks.lifecycle.inspection.fit import REJECTED, Fit, check_fit
from talos_stacks.lifecycle.inspection.recorded_machines import RecordedMachines
from talos_stacks.machineconfig.placeholder import has_placeholder, with_all_markers
from talos_stacks.platforms.bare_metal.servers import check_redfish_extra
from talos_stacks.platforms.checks import Access
from talos_stacks.platforms.trust import check_platform_trust
from talos_stacks.project.inventory import InventoryError
from talos_stacks.state import StateIndex
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.platforms import PLATFORMS, platform_secrets
from talos_stacks.topology.platforms.bare_metal.settings import bmc_of
lazy from talos_stacks.platforms.bare_metal.bmc import diagnose_bmcs  # needs sushy
lazy from talos_stacks.platforms.scaleway.doctor import check_foundation

_Check = Callable[[Access], Coroutine[None, None, list[Finding]]]
_MIN_SECRET_LENGTH = 6
"""Hiding a shorter value would garble ordinary words, and so reveal it."""
_CONCURRENCY = 64
_TIMEOUT_SECONDS = 5.0


def check_platform(subject: CheckTarget) -> Iterator[Finding]:
    """Check the platform's API. It is contacted only if the stack has its credentials."""
    stack, topology = subject.stack, subject.topology
    kind = topology.platform.kind if topology else "scaleway"  # Only Scaleway has foundations.
    if stack is None or not PLATFORMS[kind].secrets:
        return
    try:
        access = _access(stack, PLATFORMS[kind].secrets)
        check = _platform_check(stack, topology)
    except CliError as error:
        yield notice(kind, f"not checked: {error}")
        return
    if subject.prepared:
        access = replace(access, cilium=subject.prepared.plan.cilium)
    if topology and (finding := next(check_platform_trust(topology, access.state, os.environ), None)):
        yield failure(kind, f"{stack.locate(finding).location}: {finding.message}", finding.hint)
        return
    for result in asyncio.run(check(access)):
        yield replace(result, message=_hide(result.message, access.secrets.values()))


def _platform_check(stack: StackFile, topology: Topology | None) -> _Check:
    """Import the ``check`` of the platform's module on demand, because httpx is slow to import."""
    if topology is None:
        foundation = read_foundation(stack)
        assert foundation is not None  # noqa: S101 - a stack file has a cluster or a foundation
        return partial(check_foundation, foundation)
    module = import_module(f"talos_stacks.platforms.{PLATFORMS[topology.platform.kind].module_name}.doctor")
    return partial(module.check, topology)


def _access(stack: StackFile, names: Iterable[str]) -> Access:
    """Read the platform's secrets and the state. Raises CliError with the reason if that is not possible."""
    if is_inside_lab(stack):
        raise CliError("the lab only simulates the platform")
    missing = [name for name in names if stack.is_missing(name)]
    if not missing:
        if find_tool(PULUMI) is None:
            raise CliError("pulumi is not installed yet, so the secrets cannot be decrypted")
        config = {**stack.config, **backend.secret_config(stack)}
        missing = [name for name in names if not config.get(name)]
    if missing:
        raise CliError(f"the stack has no {join_names(missing, conjunction='or')}")
    return Access(stack.name, {name: str(config[name]) for name in names}, backend.resources(stack))


def _hide(message: str, secrets: Iterable[str]) -> str:
    """Remove secrets that a server or proxy has echoed, and the part of a Proxmox VE token after its ID."""
    for secret in secrets:
        for value in (secret, secret.rpartition("=")[2]):
            if len(value) >= _MIN_SECRET_LENGTH:
                message = message.replace(value, "[secret]")
    return message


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
    yield from asyncio.run(diagnose_bmcs(topology, secrets, _new_nodes(subject.prepared)))
