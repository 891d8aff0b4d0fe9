"""Who may call the machines of a cluster."""

import ssl
from dataclasses import dataclass, field
from functools import cached_property

from talos_stacks.clients.talos import tls
from talos_stacks.clients.talos.errors import CredentialsError
from talos_stacks.clients.talos.kubeadm import Access


@dataclass(frozen=True)
class Credentials:
    """A talosconfig's identity: the machines' CA (``os``), a client certificate and its key, as PEM.

    None of it is in the representation. ``kubeadm`` opens the control planes of a cluster that is being taken over.
    """

    ca: bytes = field(repr=False)
    crt: bytes = field(repr=False)
    key: bytes = field(repr=False)
    kubeadm: Access | None = field(default=None, kw_only=True, repr=False)

    def context(self) -> ssl.SSLContext:
        """Return the TLS context of a client with this identity; raises CredentialsError."""
        return self._context

    @property
    def access(self) -> Access:
        """What opens the control planes of a kubeadm cluster; raises CredentialsError where that is not known."""
        if self.kubeadm is None:
            raise CredentialsError("the CAs of the kubeadm cluster are not at hand")
        return self.kubeadm

    @cached_property
    def _context(self) -> ssl.SSLContext:
        """One for all machines: reading the key again for each would take a fifth of what it costs to ask many."""
        return tls.client_context(self.ca, self.crt, self.key)
