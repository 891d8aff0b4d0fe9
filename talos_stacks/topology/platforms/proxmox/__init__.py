"""Proxmox VE: its settings, its node and its rules."""

from talos_stacks.topology.platforms.base import PlatformKind
from talos_stacks.topology.platforms.proxmox import rules
from talos_stacks.topology.platforms.proxmox.node import ProxmoxNode
from talos_stacks.topology.platforms.proxmox.settings import ProxmoxSettings
from talos_stacks.topology.rules.rule import Rule

PLATFORM = PlatformKind(
    kind="proxmox",
    settings=ProxmoxSettings,
    node=ProxmoxNode,
    mode="metal",
    rules=(
        Rule(rules.architecture_is_amd64),
        Rule(rules.addresses_have_a_gateway, reads=(("network", "gateway"),)),
        Rule(rules.leased_addresses_have_a_mac, reads=(("nodes", "*", "mac"),)),
        Rule(rules.interfaces_are_there),
        Rule(rules.leases_are_kept, warning=True),
        Rule(rules.leases_bring_the_route, warning=True),
        Rule(rules.shared_datastores_are_used, reads=(("platform", "imageDatastore"), ("platform", "datastore"))),
        Rule(rules.vm_ids_are_unique),
        Rule(rules.control_planes_have_what_talos_needs),
        Rule(rules.control_planes_survive_the_loss_of_a_host, warning=True),
        Rule(rules.mappings_are_declared, reads=(("platform", "pciMappings", "*"),)),
        Rule(rules.mappings_are_used, warning=True, reads=(("nodes", "*", "pci"),)),
        Rule(rules.pci_slots_are_unique),
        Rule(rules.mac_addresses_are_unique),
        Rule(rules.secure_boot_has_uefi, reads=(("images", "*"),)),
        Rule(rules.secure_boot_is_in_force, warning=True, reads=(("images", "*"),)),
        Rule(rules.volumes_have_slots_and_serials_of_their_own),
    ),
    secrets=("proxmoxApiToken",),
    claims=rules.vm_ids,
)
