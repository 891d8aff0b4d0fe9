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
    "talos_stacks.cli.background": "talos_stacks.cli.render",
    "talos_stacks.components.bootstrap_relay": "talos_stacks.components.relay.server",
    "talos_stacks.components.changes.messages": "talos_stacks.components.messages",
    "talos_stacks.components.rollout.dry_run": "talos_stacks.components.relay.apply",
    "talos_stacks.components.rollout.extension_config": "talos_stacks.components.rollout.upgrade_config",
    "talos_stacks.components.rollout.first_configuration": "talos_stacks.components.rollout.apply_mode",
    "talos_stacks.components.rollout.once": "talos_stacks.components.once",
    "talos_stacks.components.state.endpoint_migration": "talos_stacks.components.state.address_mapping",
    "talos_stacks.pulumi_cli.orphans": "talos_stacks.pulumi_cli.scaleway_orphans",
    "talos_stacks.simulator.machine.resources.volumes": "talos_stacks.simulator.machine.resources.block",
    "talosapi": "talos_stacks.clients.talos",
    "topology": "talos_stacks.topology",
    "versioning": "talos_stacks.versions",
}
"""Old module names and their successors. A submodule that is not listed follows its package.

If a package took an old module's name, the package forwards the names that it lacks.
"""


COMMANDS = {
    "cli": "talos-stacks",
    "engine": "talos-stacks-pulumi",
    "lab": "talos-stacks-lab",
    "lab.engine": "talos-stacks-pulumi",
}
"""The commands that replace ``python -m MODULE``."""

NAMES = {
    "adoption.Adopted": "talos_stacks.migration.talos.ImportedCluster",
    "adoption.Said": "talos_stacks.migration.talos.NodeSpec",
    "adoption.Virtual": "talos_stacks.migration.talos.VirtualMachine",
    "adoption.adopt": "talos_stacks.migration.talos.import_cluster",
    "adoption.machine_each": "talos_stacks.migration.talos.machines_per_file",
    "adoption.meant": "talos_stacks.migration.talos.normalize_config",
    "components.foundation.look_at": "talos_stacks.components.foundation.check_cluster_fits",
    "components.foundation.settings_in": "talos_stacks.components.foundation.load_settings",
    "components.images.confirmed": "talos_stacks.components.images.verify_schematic_id",
    "components.machine_secrets.not_importable": "talos_stacks.components.machine_secrets.check_importable",
    "components.plan.accept": "talos_stacks.components.plan.check_changes",
    "components.plan.contradictions": "talos_stacks.components.plan.check_environment",
    "components.plan.described": "talos_stacks.components.plan.read_config_object",
    "components.plan.refuse": "talos_stacks.components.plan.validation_error",
    "engine.PROJECT": "talos_stacks.project.PROJECT",
    "engine.ROOT": "talos_stacks.project.DATA",
    "engine.is_project": "talos_stacks.project.is_project",
    "engine.project": "talos_stacks.project.find_project",
    "findings.Place": "talos_stacks.findings.Location",
    "findings.mark": "talos_stacks.findings.secret_placeholder",
    "findings.near": "talos_stacks.findings.did_you_mean",
    "findings.path_of": "talos_stacks.findings.parse_path",
    "findings.said_once": "talos_stacks.findings.merge_by_node",
    "findings.written": "talos_stacks.findings.format_path",
    "nodelist.in_full": "talos_stacks.topology.node_ranges.expand_nodes",
    "stackfile.Written": "talos_stacks.topology.stackfile.StackFileContents",
    "stackfile.without_cluster": "talos_stacks.topology.stackfile.missing_cluster_error",
    "talos_stacks.cli.doctor.platforms.base.Problem": "talos_stacks.cli.doctor.platforms.base.PlatformProblem",
    "talos_stacks.clients.talos.pool.Machine": "talos_stacks.clients.talos.pool.Addressable",
    "talos_stacks.components.bootstrap_relay.BootstrapRelay": "talos_stacks.components.deprecated.BootstrapRelay",
    "talos_stacks.components.nodes.bare_metal.WORDS": "talos_stacks.components.nodes.bare_metal.MODULE.messages",
    "talos_stacks.components.nodes.bare_metal.disks": "talos_stacks.components.nodes.bare_metal.MODULE.disks",
    "talos_stacks.components.nodes.bare_metal.environment": (
        "talos_stacks.components.nodes.bare_metal.MODULE.environment"
    ),
    "talos_stacks.components.nodes.openstack.PROVIDER_PACKAGE": (
        "talos_stacks.topology.platforms.openstack.PROVIDER.package"
    ),
    "talos_stacks.components.nodes.openstack.WORDS": "talos_stacks.components.nodes.openstack.MODULE.messages",
    "talos_stacks.components.nodes.proxmox.PROVIDER_PACKAGE": (
        "talos_stacks.topology.platforms.proxmox.PROVIDER.package"
    ),
    "talos_stacks.components.nodes.proxmox.WORDS": "talos_stacks.components.nodes.proxmox.MODULE.messages",
    "talos_stacks.components.nodes.proxmox.lifecycle_secrets": (
        "talos_stacks.components.nodes.proxmox.MODULE.lifecycle_secrets"
    ),
    "talos_stacks.components.nodes.scaleway.PROVIDER_PACKAGE": (
        "talos_stacks.topology.platforms.scaleway.PROVIDER.package"
    ),
    "talos_stacks.components.nodes.scaleway.WORDS": "talos_stacks.components.nodes.scaleway.MODULE.messages",
    "talos_stacks.components.rollout.dry_run.check_configuration": (
        "talos_stacks.components.deprecated.check_configuration"
    ),
    "talos_stacks.components.rollout.extension_config.configure_extensions": (
        "talos_stacks.components.deprecated.configure_extensions"
    ),
    "talos_stacks.components.state.endpoint_migration.EndpointMigration": (
        "talos_stacks.components.deprecated.EndpointMigration"
    ),
    "talos_stacks.components.state.endpoint_migration.check_proxy": "talos_stacks.components.deprecated.check_proxy",
    "talos_stacks.components.state.endpoint_migration.talos_endpoint": (
        "talos_stacks.components.deprecated.talos_endpoint"
    ),
    "topology.Move": "talos_stacks.topology.Migration",
    "topology.unsealed": "talos_stacks.topology.tpm_error",
    "talos_stacks.migration.kubeadm.preflight.cluster.Machine": (
        "talos_stacks.migration.kubeadm.preflight.cluster.InspectedMachine"
    ),
    "talos_stacks.simulator.openstack.compute.Machine": "talos_stacks.simulator.openstack.compute.ServerMachine",
}
"""Names that left a module, and their successors. The module itself may have moved, or may still exist."""
