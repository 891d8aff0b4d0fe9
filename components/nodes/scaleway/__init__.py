"""Scaleway Instances in a private network that boot the Image Factory's scaleway image (docs/adr/0046)."""

from ...changes.analysis import Words
from .node import Node
from .platform import Platform
from .provider import PROVIDER_PACKAGE, environment, lifecycle_secrets
from .sizes import disks

WORDS = Words(
    leaves=", and its Instance is deleted with its volumes",
    readdressed="its Instance would lose its network card while it runs",
    made_anew="it is reserved for the old Instance until that is deleted",
    renamed="what its Instances share gets that name, and boot images are imported anew from a bucket of that name",
    reboots={"type": "type"},
)
