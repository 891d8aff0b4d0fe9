"""Client credentials for the Talos API, and for kubeadm control planes, which have none."""

import datetime
import ssl
from collections.abc import Hashable
from dataclasses import dataclass, field
from functools import cached_property

lazy from cryptography import x509
lazy from cryptography.hazmat.primitives.asymmetric import ec, ed25519
lazy from cryptography.hazmat.primitives.hashes import SHA256
lazy from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)
lazy from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from talos_stacks.clients.talos import tls
from talos_stacks.clients.talos.errors import CredentialsError
from talos_stacks.core.machine_identity import Roster

_NAME = "talos-stacks"
_ADMINISTRATORS = "system:masters"
_CLOCK_SKEW = datetime.timedelta(minutes=10)
_LIFETIME = datetime.timedelta(hours=12)
"""Longer than any update. The certificate exists only in this process's memory."""


@dataclass(frozen=True)
class CertificateAuthority:
    """A CA certificate and its key, as PEM. ``repr`` shows neither."""

    crt: bytes = field(repr=False)
    key: bytes = field(repr=False)

    def client(self, organization: str = "") -> ssl.SSLContext:
        """Issue a client certificate and return a TLS context with it. Raises CredentialsError."""
        key = ec.generate_private_key(ec.SECP256R1())
        key_pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        return tls.client_context(self.crt, self._issue(key, organization), key_pem, alpn=("http/1.1",))

    def administrator(self) -> ssl.SSLContext:
        """Return a TLS context for a Kubernetes administrator. Raises CredentialsError."""
        return self.client(_ADMINISTRATORS)

    def _issue(self, key: ec.EllipticCurvePrivateKey, organization: str) -> bytes:
        names = ((NameOID.ORGANIZATION_NAME, organization), (NameOID.COMMON_NAME, _NAME))
        now = datetime.datetime.now(datetime.UTC)
        try:
            issuer = x509.load_pem_x509_certificate(self.crt)
            signer = load_pem_private_key(tls.loadable_key(self.key), password=None)
        except ValueError, TypeError:
            raise CredentialsError(
                "a CA of the kubeadm cluster or its key is not in PEM form, or is encrypted"
            ) from None
        digest = None if isinstance(signer, ed25519.Ed25519PrivateKey) else SHA256()
        certificate = (
            x509.CertificateBuilder()
            .subject_name(x509.Name([x509.NameAttribute(kind, value) for kind, value in names if value]))
            .issuer_name(issuer.subject)
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - _CLOCK_SKEW)
            .not_valid_after(now + _LIFETIME)
            .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH]), critical=False)
            .sign(signer, digest)  # type: ignore[arg-type]  # a CA's key can sign
        )
        return certificate.public_bytes(Encoding.PEM)


@dataclass(frozen=True)
class KubeadmCredentials:
    """The etcd and Kubernetes CAs of a kubeadm cluster.

    ``token`` is the ID of the bootstrap token that Talos nodes join with, if it is known.
    """

    etcd: CertificateAuthority
    kubernetes: CertificateAuthority
    token: str = ""

    @classmethod
    def of(
        cls, etcd_crt: bytes, etcd_key: bytes, kubernetes_crt: bytes, kubernetes_key: bytes, *, token: str = ""
    ) -> KubeadmCredentials:
        return cls(
            CertificateAuthority(etcd_crt, etcd_key), CertificateAuthority(kubernetes_crt, kubernetes_key), token
        )

    @cached_property
    def etcd_client(self) -> ssl.SSLContext:
        """A TLS context with full access to etcd. Raises CredentialsError."""
        return self.etcd.client()

    @cached_property
    def administrator(self) -> ssl.SSLContext:
        """A TLS context in the group system:masters, which needs no role binding. Raises CredentialsError."""
        return self.kubernetes.administrator()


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
