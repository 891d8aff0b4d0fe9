"""Proxmox VE virtual machines that boot the Image Factory's nocloud image."""

from ...changes.analysis import Words
from .node import Node
from .platform import Platform
from .provider import PROVIDER_PACKAGE, environment, lifecycle_secrets
from .sizes import disks

WORDS = Words(
    leaves=", and its VM is deleted",
    readdressed="its cloud-init drive keeps the old one",
    made_anew="two VMs would have it until the old one is deleted",
    renamed="its VMs get a tag of that name, and go into a pool of it unless platform.pool names theirs",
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
