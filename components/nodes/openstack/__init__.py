"""OpenStack servers that boot the Image Factory's openstack image (ADR 42)."""

from ..base import Words
from .node import Node
from .platform import Platform
from .provider import PROVIDER_PACKAGE, cloud, environment, lifecycle_secrets
from .sizes import disks

WORDS = Words(
    leaves=", and its server is deleted with its volumes",
    readdressed="its port would lose the old address while the server runs",
    made_anew="the old server's port keeps the address until that server is deleted",
    renamed="shared resources are renamed, and the server groups are recreated without the existing servers",
    reboots={"flavorName": "flavor"},
)
