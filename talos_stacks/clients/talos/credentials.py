"""Client credentials for the Talos API."""

import ssl
from collections.abc import Hashable
from dataclasses import dataclass, field
from functools import cached_property

from talos_stacks.clients.talos import tls
from talos_stacks.clients.talos.errors import CredentialsError
from talos_stacks.clients.talos.kubeadm import KubeadmCredentials
from talos_stacks.core.machine_identity import Roster


@dataclass(frozen=True)
class Credentials:
    """The contents of a talosconfig as PEM: the Talos (``os``) CA, a client certificate and its key.

    ``repr`` shows none of them. ``kubeadm`` gives access to the kubeadm control planes during a migration.
    ``roster`` says which machines they are for: a client changes no machine that contradicts it.
    """

    ca: bytes = field(repr=False)
    crt: bytes = field(repr=False)
    key: bytes = field(repr=False)
    kubeadm: KubeadmCredentials | None = field(default=None, kw_only=True, repr=False)
    roster: Roster = field(default_factory=Roster, kw_only=True, repr=False, compare=False)

    def context(self) -> ssl.SSLContext:
        """Return the client TLS context. Raises CredentialsError."""
        return self._context

    @property
    def access(self) -> KubeadmCredentials:
        """The credentials for kubeadm control planes. Raises CredentialsError if there are none."""
        if self.kubeadm is None:
            raise CredentialsError("the CAs of the kubeadm cluster are not available")
        return self.kubeadm

    @cached_property
    def lost_calls(self) -> dict[Hashable, float]:
        """What the guards of all clients with these credentials share, because a retry may use a new client."""
        return {}

    @cached_property
    def _context(self) -> ssl.SSLContext:
        """Shared by all nodes: loading the key for each would be a fifth of the cost of querying a large cluster."""
        return tls.client_context(self.ca, self.crt, self.key)
