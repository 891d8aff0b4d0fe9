"""Check that Longhorn uses the disks of a running cluster."""

import asyncio
from collections.abc import Iterator

from talos_stacks.cli.commands.doctor.results import notice
from talos_stacks.findings import Finding
from talos_stacks.lifecycle.node.losses import describe_erased_disks
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Topology


def check_workload(topology: Topology, deployed: DeployedState) -> Iterator[Finding]:
    """Report the erased disks that Longhorn no longer uses."""
    if not deployed.admin_kubeconfig:
        return
    control_planes = [NodeRef.of(node) for node in topology.controlplanes]
    for message, hint in asyncio.run(describe_erased_disks(control_planes, deployed.credentials)):
        yield notice("Longhorn", message, hint)
