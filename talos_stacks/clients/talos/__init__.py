"""A small typed client of the Talos machine API: what has to be asked of machines that the provider does not ask."""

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
