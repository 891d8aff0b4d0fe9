"""The successors of the modules and names of earlier releases."""

MODULES = {
    "adoption": "talos_stacks.migration.talos",
    "bench": "tools.bench",
    "cli": "talos_stacks.cli",
    "components": "talos_stacks.components",
    "components.nodes.shape": "talos_stacks.components.nodes.base",
    "engine": "talos_stacks.pulumi_cli",
    "findings": "talos_stacks.findings",
    "findings.finding": "talos_stacks.findings",
    "findings.text": "talos_stacks.findings",
    "kubeadm": "talos_stacks.migration.kubeadm",
    "kubeapi": "talos_stacks.clients.kubernetes",
    "lab": "talos_stacks.simulator",
    "lab.engine": "talos_stacks.pulumi_cli",
    "machineconfig": "talos_stacks.machineconfig",
    "machinery": "talos_stacks.machinery",
    "nodelist": "talos_stacks.topology.node_ranges",
    "page": "talos_stacks.cli.html_report",
    "scalewayapi": "talos_stacks.clients.scaleway",
    "snapshots": "talos_stacks.lifecycle.snapshots",
    "stackfile": "talos_stacks.topology.stackfile",
    "talosapi": "talos_stacks.clients.talos",
    "topology": "talos_stacks.topology",
    "versioning": "talos_stacks.versions",
}
"""Old module names and their successors. A submodule that is not listed follows its package."""


COMMANDS = {
    "cli": "talos-stacks",
    "engine": "talos-stacks-pulumi",
    "lab": "talos-stacks-lab",
    "lab.engine": "talos-stacks-pulumi",
}
"""The commands that replace ``python -m MODULE``."""

NAMES = {
    "engine.PROJECT": "talos_stacks.project.PROJECT",
    "engine.ROOT": "talos_stacks.project.DATA",
    "engine.is_project": "talos_stacks.project.is_project",
    "engine.project": "talos_stacks.project.find_project",
}
"""Names that an old module exported and its successor does not have."""
