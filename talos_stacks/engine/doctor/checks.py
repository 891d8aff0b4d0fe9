"""The list of all checks, and their run."""

from concurrent.futures import ThreadPoolExecutor
from itertools import chain

from talos_stacks.engine.doctor import machine
from talos_stacks.engine.doctor.backend import check_backend
from talos_stacks.engine.doctor.cluster import check_deployed_cluster
from talos_stacks.engine.doctor.platform import check_bmcs, check_hardware, check_platform
from talos_stacks.engine.doctor.results import CheckTarget
from talos_stacks.engine.tools import PULUMI, find_tool
from talos_stacks.findings import Finding

_CHECKS = (
    machine.check_pulumi,
    machine.check_language_host,
    machine.check_virtualenv,
    machine.check_plugins,
    machine.check_tools,
    machine.check_namespaces,
    check_backend,
    machine.check_proxy,
    machine.check_ca_bundle,
    machine.check_factory_and_clock,
    machine.check_nodes,
    check_bmcs,
    check_hardware,
    check_platform,
    check_deployed_cluster,
)
"""Functions that yield findings, in the order of the report."""


def run_checks(target: CheckTarget) -> list[Finding]:
    """Run all checks concurrently, and return their findings."""
    find_tool(PULUMI)  # asks for its version, which five checks would otherwise do at the same time
    with ThreadPoolExecutor(len(_CHECKS)) as executor:
        return list(chain.from_iterable(executor.map(lambda check: tuple(check(target)), _CHECKS)))
