"""Turn a stack into the import of its own running cluster, after its state was lost."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY


def check_rebuildable(topology: Topology) -> Iterator[Finding]:
    """Yield what the stack file needs before an import, so that nothing is created a second time."""
    if topology.migration:
        hint = "remove it, and the nodes that do not run Talos yet, until the state is rebuilt"
        yield Finding.at(("kubeadm",), NOTHING, "would continue the migration", hint)
    yield from PLATFORMS[topology.platform.kind].import_obstacles(topology)


def as_import(topology: Topology) -> Topology:
    """Return the topology that imports its secrets and its VMs, and restores no snapshot."""
    secrets = topology.secrets.model_copy(update={"generate": False, "import_from": MACHINE_SECRETS_KEY})
    imported = topology.with_each_node(lambda node: node.as_imported())
    return imported.model_copy(update={"secrets": secrets, "bootstrap_given": None})
