"""The bare-metal platform: settings, node model and rules."""

from talos_stacks.topology.platforms.bare_metal import rules
from talos_stacks.topology.platforms.bare_metal.settings import BareMetalNode, BareMetalSettings
from talos_stacks.topology.platforms.base import PlatformKind
from talos_stacks.topology.rules.rule import Rule

_TALOS_PLATFORM = ("platform", "talosPlatform")
_BOOT_KEYS = ("bmc", "interface", "link")
_VOLUME_KEYS = (("platform", "volumes"), ("platform", "volumes", "*", "roles"), ("nodes", "*", "disks"))
PLATFORM = PlatformKind(
    kind="bare-metal",
    settings=BareMetalSettings,
    node=BareMetalNode,
    mode="metal",
    rules=(
        Rule(rules.check_install_disks, reads=(_TALOS_PLATFORM,)),
        Rule(rules.check_metal_keys),
        Rule(rules.check_firewall_networks, reads=(("network", "nodes"),)),
        Rule(rules.check_public_addresses),
        Rule(rules.check_vip_interface, reads=(("network", "interface"), ("network", "vip"), ("platform", "link"))),
        Rule(rules.check_interface_with_link, reads=(("platform", "link"), ("nodes", "*", "link"))),
        Rule(rules.check_duplicate_disks),
        Rule(rules.check_ambiguous_disks, reads=(("versions", "contract"),)),
        Rule(rules.check_ambiguous_install_disks, warning=True),
        Rule(rules.check_volume_disks, reads=_VOLUME_KEYS),
        Rule(rules.check_volumes_reach_nodes, warning=True, reads=_VOLUME_KEYS),
        Rule(rules.check_shared_bmcs, reads=(("nodes", "*", "bmc"),)),
        Rule(
            rules.check_boot_addresses,
            reads=(("network", "interface"), ("platform", "link"), *(("nodes", "*", key) for key in _BOOT_KEYS)),
        ),
    ),
    image_formats={"iso": "iso", "raw": "raw", "raw.zst": "raw", "raw.xz": "raw", "qcow2": "qcow2"},
)
