"""Control planes that kubeadm set up: they have no Talos, and are known by the CAs of the cluster."""

import datetime
import ssl
from dataclasses import dataclass, field
from functools import cached_property

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from talos_stacks.clients.talos import tls
from talos_stacks.clients.talos.errors import CredentialsError

_NAME = "talos-stacks"
_ADMINISTRATORS = "system:masters"
_CLOCKS_DIFFER = datetime.timedelta(minutes=10)
_LIVES = datetime.timedelta(hours=12)
"""Longer than a run; it is in this process's memory alone."""


@dataclass(frozen=True)
class Authority:
    """A CA with its key, as PEM. None of it is in the representation."""

    crt: bytes = field(repr=False)
    key: bytes = field(repr=False)

    def client(self, organization: str = "") -> ssl.SSLContext:
        """Return the TLS context of a client with a certificate that is made for it; raises CredentialsError."""
        key = ec.generate_private_key(ec.SECP256R1())
        text = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        return tls.client_context(self.crt, self._issued(key, organization), text, alpn=("http/1.1",))

    def _issued(self, key: ec.EllipticCurvePrivateKey, organization: str) -> bytes:
        names = ((NameOID.ORGANIZATION_NAME, organization), (NameOID.COMMON_NAME, _NAME))
        now = datetime.datetime.now(datetime.UTC)
        try:
            issuer, signer = x509.load_pem_x509_certificate(self.crt), load_pem_private_key(self.key, password=None)
        except (ValueError, TypeError):
            raise CredentialsError(
                "a CA of the kubeadm cluster or its key is not in PEM form, or is encrypted"
            ) from None
        certificate = (
            x509.CertificateBuilder()
            .subject_name(x509.Name([x509.NameAttribute(kind, value) for kind, value in names if value]))
            .issuer_name(issuer.subject)
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - _CLOCKS_DIFFER)
            .not_valid_after(now + _LIVES)
            .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH]), critical=False)
            .sign(signer, SHA256())  # type: ignore[arg-type]  # kubeadm's are RSA or ECDSA
        )
        return certificate.public_bytes(Encoding.PEM)


@dataclass(frozen=True)
class Access:
    """What opens the control planes of a kubeadm cluster: the CAs of etcd and of Kubernetes.

    ``token`` is the id of the bootstrap token with which Talos's machines join, where that is known.
    """

    etcd: Authority
    kubernetes: Authority
    token: str = ""

    @classmethod
    def of(
        cls, etcd_crt: bytes, etcd_key: bytes, kubernetes_crt: bytes, kubernetes_key: bytes, *, token: str = ""
    ) -> "Access":
        """Take the CAs as PEM."""
        return cls(Authority(etcd_crt, etcd_key), Authority(kubernetes_crt, kubernetes_key), token)

    @cached_property
    def etcd_client(self) -> ssl.SSLContext:
        """Who may ask etcd for everything; raises CredentialsError."""
        return self.etcd.client()

    @cached_property
    def administrator(self) -> ssl.SSLContext:
        """An administrator of Kubernetes, whose rights need no binding; raises CredentialsError."""
        return self.kubernetes.client(_ADMINISTRATORS)
