"""A fake ``proxmoxve`` provider, with the parts of Proxmox VE that a Talos cluster needs.

It has VMs (``VmLegacy``), image downloads (``download.File``), pools and PCI mappings. A started VM whose disk comes
from a Talos image becomes a simulated machine at the address in its cloud-init drive.
"""
