"""What it means that Secure Boot is off, for a machine whose TPM seals a disk key.

Talos binds such a key to PCR 7, which measures the Secure Boot state. If that state changes, the key unlocks nothing.
"""

from dataclasses import replace

from talos_stacks.findings import join_names
from talos_stacks.lifecycle.inspection.fault import Fault
from talos_stacks.machineconfig.disk_settings import volume_settings
from talos_stacks.machinery import Configuration
from talos_stacks.topology import Node, Topology

_TURN_ON = "enroll the image's keys and turn it on in the firmware"
_GUIDE = "docs/how-to/bare-metal.md#secure-boot"
SECURE_BOOT_OFF = Fault("secureBoot", "Talos reports that Secure Boot is off", f"{_TURN_ON} ({_GUIDE})")


def sealed_volumes(topology: Topology, node: Node, config: Configuration) -> list[str]:
    """Return the volumes whose TPM key depends on the Secure Boot that the node's image is meant for."""
    if not topology.image_of(node).secure_boot:
        return []
    return [volume.id for volume in volume_settings(config) if volume.is_sealed_to_secure_boot]


def fault_of_installed_node(topology: Topology, node: Node, config: Configuration) -> Fault:
    """Return ``SECURE_BOOT_OFF``, with a hint that does not lock the node's disks."""
    if volumes := sealed_volumes(topology, node, config):
        danger = f"do not turn it on yet, because the TPM key would no longer unlock {join_names(volumes)}"
    elif not config.complete:
        danger = "if the node has a TPM key, do not turn it on yet, because that key would no longer unlock the disks"
    else:
        return SECURE_BOOT_OFF
    steps = f"first change to a nodeID or kms key, then {_TURN_ON}, and then add the TPM key again ({_GUIDE})"
    return replace(SECURE_BOOT_OFF, hint=f"{danger}; {steps}")


def fault_before_sealing(*, rejoins: bool) -> Fault:
    """Return the fault of a machine without Secure Boot that is about to seal its first TPM key."""
    problem = "Secure Boot is off, and a TPM key that is sealed now would no longer unlock the disks once it is on"
    if rejoins:  # It may have run this way before, and its data volumes may have such a key.
        hint = f"leave it off until you have changed to another key ({_GUIDE})"
        return replace(SECURE_BOOT_OFF, problem=problem, hint=hint, blocks=False)
    return replace(SECURE_BOOT_OFF, problem=problem, hint=f"{_TURN_ON} first, or use another kind of key ({_GUIDE})")
