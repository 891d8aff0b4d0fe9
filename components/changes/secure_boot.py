"""The rule for the first use of Secure Boot on a platform whose firmware may not trust Talos."""

from collections.abc import Iterator

from talos_stacks.findings import Finding, merge_by_node
from talos_stacks.machineconfig.checks.boot_image import check_firmware
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.machineconfig.schematic import FactoryInstaller
from talos_stacks.state.deployed import AppliedConfig
from talos_stacks.topology import Node, Topology

from .change import StackChange


def check_first_use(change: StackChange) -> Iterator[Finding]:
    """Reject Secure Boot on OpenStack, unless a node of the cluster already has it or `secure-boot-firmware` is
    waived."""
    topology = change.topology
    nodes = [node for node in topology.nodes if topology.image_of(node).secure_boot]
    if any(node.is_imported for node in nodes):
        return
    deployed = [node for node in (*topology.nodes, *topology.retiring) if node.name in change.state.nodes]
    if not nodes or any(_has_secure_boot(topology, node, change.state.nodes[node.name]) for node in deployed):
        return
    findings = (finding for node in nodes if (final := change.render(node)) for finding in check_firmware(final))
    yield from merge_by_node([finding for finding in findings if not is_waived(topology, finding)])


def _has_secure_boot(topology: Topology, node: Node, applied: AppliedConfig) -> bool:
    """Only the name of an Image Factory installer says whether it is signed. For another, the stack file decides."""
    installer = FactoryInstaller.parse(applied.images.installer)
    image = topology.image_of(node)
    return installer.secure_boot if installer else bool(image.installer and image.secure_boot)
