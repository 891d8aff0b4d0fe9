"""A typed client for the Talos machine API. ``client`` calls one node, and ``pool`` keeps a client for each node."""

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
