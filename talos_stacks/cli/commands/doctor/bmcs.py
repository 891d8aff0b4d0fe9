"""Check each node's BMC, its virtual media, and that it manages the machine at the node's address. Changes nothing."""

import asyncio
from collections.abc import Iterator

from talos_stacks.cli.commands.doctor.hardware import new_nodes
from talos_stacks.cli.commands.doctor.results import CheckTarget, failure, notice
from talos_stacks.cli.deployed.bmcs import read_secrets, stack_with_bmcs
from talos_stacks.cli.deployed.cluster_context import load_topology
from talos_stacks.cli.errors import CliError
from talos_stacks.engine.tools import PULUMI, find_tool
from talos_stacks.findings import Finding
from talos_stacks.lifecycle.servers.spec import check_redfish_extra
from talos_stacks.topology.platforms import platform_secrets
from talos_stacks.topology.platforms.bare_metal.settings import bmc_of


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

    yield from asyncio.run(diagnose_bmcs(topology, secrets, new_nodes(subject.prepared)))
