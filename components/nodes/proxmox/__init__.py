"""Proxmox VE virtual machines that boot the Image Factory's nocloud image."""

from ..base import Words
from .node import Node
from .platform import Platform
from .provider import PROVIDER_PACKAGE, environment, lifecycle_secrets
from .sizes import disks

WORDS = Words(
    leaves=", and its VM is deleted",
    readdressed="its cloud-init drive keeps the old address",
    made_anew="two VMs would have the address until the old one is deleted",
    renamed="the VMs get a tag with the new name, and move to a pool with that name unless platform.pool is set",
    reboots={
        "agent": "images",
        "cpu.cores": "cores",
        "cpu.type": "cpu",
        "disks": "volumes",
        "disks.0.datastoreId": "platform.datastore",
        "hostpcis": "pci",
        "memory": "memory",
        "tpmState": "tpm",
    },
)
