"""Check that the replicated systems of a running cluster have health checks, and that Longhorn uses its disks."""

import asyncio
from collections.abc import Iterator

from talos_stacks.cli.commands.doctor.results import Diagnosis
from talos_stacks.deployed.state import DeployedState
from talos_stacks.lifecycle.node.erased_disks import describe_erased_disks
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node.unchecked_systems import describe_unchecked_systems
from talos_stacks.topology import Topology

_NAME = "health checks"


def check_workload(topology: Topology, deployed: DeployedState) -> Iterator[Diagnosis]:
    """Report Rook-Ceph, Longhorn and CloudNativePG if no health check waits for them, and erased Longhorn disks."""
    if not deployed.admin_kubeconfig:
        return
    systems = asyncio.run(describe_unchecked_systems(topology, deployed.credentials))
    if systems is None:
        yield Diagnosis(_NAME, "notice", "not checked: the Kubernetes API is unreachable")
        return
    for message, hint in systems:
        yield Diagnosis(_NAME, "notice", message, hint)
    control_planes = [NodeRef.of(node) for node in topology.controlplanes]
    for message, hint in asyncio.run(describe_erased_disks(control_planes, deployed.credentials)):
        yield Diagnosis("Longhorn", "notice", message, hint)
