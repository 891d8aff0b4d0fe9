"""OpenStack servers that boot the Image Factory's openstack image (docs/adr/0042)."""

from ...changes.analysis import Words
from .node import Node
from .platform import Platform
from .provider import PROVIDER_PACKAGE, cloud, environment, lifecycle_secrets
from .sizes import disks

WORDS = Words(
    leaves=", and its server is deleted with its volumes",
    readdressed="its port would take the old one from it while it runs",
    made_anew="its port has the address until the old server is deleted",
    renamed="what its servers share gets that name, and the server groups are made anew, without the servers that run",
    reboots={"flavorName": "flavor"},
)
