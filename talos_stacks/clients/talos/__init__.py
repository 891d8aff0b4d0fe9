"""A typed client for the Talos machine API, and the health checks and etcd quorum logic built on it.

- ``client`` calls one node. ``pool`` keeps one client for each node.
- ``conditions`` defines health checks, ``polling`` waits for them, and ``cluster`` combines them into health gates.
- ``etcd`` queries the members. ``members`` and ``quorum`` decide whether a control plane may reboot or leave.
"""

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.credentials import Credentials
from talos_stacks.clients.talos.errors import Code, CredentialsError, NotReady, TalosError
from talos_stacks.clients.talos.models import ApplyMode, RebootMode, WipeMode

__all__ = [
    "ApplyMode",
    "Client",
    "Code",
    "Credentials",
    "CredentialsError",
    "NotReady",
    "RebootMode",
    "TalosError",
    "WipeMode",
]
