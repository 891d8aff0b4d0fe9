"""Scaleway Instances in a private network that boot the Image Factory's scaleway image (ADR 46)."""

from ..base import Words
from .node import Node
from .platform import Platform
from .provider import PROVIDER_PACKAGE, environment, lifecycle_secrets
from .sizes import disks

WORDS = Words(
    leaves=", and its Instance is deleted with its volumes",
    readdressed="its Instance would lose its network interface while running",
    made_anew="the address is reserved until the old Instance is deleted",
    renamed="shared resources are renamed, and boot images are imported again from a bucket with the new name",
    reboots={"type": "type"},
)
