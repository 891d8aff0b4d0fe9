"""Changes of a network device's bridge or VLAN tag.

Proxmox VE moves the device while the VM runs, and takes its link down meanwhile (``vmconfig_update_net`` in
qemu-server). Unlike a change of the machine config, nothing reverts one that cuts the node off.
"""

import pulumi


def rewires(update: pulumi.ResourceHookArgs) -> bool:
    """Return whether an update attaches an existing network device to another bridge or VLAN."""
    old, new = ((values or {}).get("networkDevices") or () for values in (update.old_outputs, update.new_inputs))
    return any(
        (before.get(key) or None) != (after.get(key) or None)
        for before, after in zip(old, new, strict=False)
        for key in ("bridge", "vlanId")
        if before
    )
