"""Check that the replicated systems of a running cluster have health checks, and that Longhorn uses its disks."""

import asyncio
from collections.abc import Iterator

from talos_stacks.cli.commands.doctor.results import CheckTarget, Diagnosis
from talos_stacks.cli.deployed import state
from talos_stacks.cli.errors import CliError
from talos_stacks.lifecycle.node.erased_disks import describe_erased_disks
from talos_stacks.lifecycle.node.routes import use_routes
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node.unchecked_systems import describe_unchecked_systems
from talos_stacks.pulumi_cli.tools import PULUMI, find_tool

_NAME = "health checks"


def check_workload(subject: CheckTarget) -> Iterator[Diagnosis]:
    """Report Rook-Ceph, Longhorn and CloudNativePG if no health check waits for them, and erased Longhorn disks."""
    if subject.stack is None or subject.topology is None or find_tool(PULUMI) is None:
        return
    try:
        deployed = state.read(subject.stack)
    except CliError:  # there is no cluster yet, or `check_backend` reports it
        return
    if not deployed.admin_kubeconfig:
        return
    use_routes(subject.topology)
    systems = asyncio.run(describe_unchecked_systems(subject.topology, deployed.credentials))
    if systems is None:
        yield Diagnosis(_NAME, "notice", "not checked: the Kubernetes API is unreachable")
        return
    for message, hint in systems:
        yield Diagnosis(_NAME, "notice", message, hint)
    control_planes = [NodeRef.of(node) for node in subject.topology.controlplanes]
    for message, hint in asyncio.run(describe_erased_disks(control_planes, deployed.credentials)):
        yield Diagnosis("Longhorn", "notice", message, hint)
