"""Build TLS contexts from PEM data in memory. A private key is never left on disk.

The Talos client uses Python's ``ssl``, because OpenSSL accepts Talos's Ed25519 certificates and grpcio's BoringSSL
does not.
"""

import asyncio
import os
import ssl
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from talos_stacks.clients.talos.errors import CredentialsError

NAME_MISMATCH = (62, 64)
"""OpenSSL's verification codes for a certificate that lacks the server's DNS name, or its IP address."""
API_SERVER_NAME = "kubernetes.default.svc"
"""A name that the certificate of every Kubernetes API server has."""
_PROBE_SECONDS = 4.0  # enough for two lost packets
_TALOS_HEADER = b"ED25519 PRIVATE KEY-----"
_OPENSSL_HEADER = b"PRIVATE KEY-----"


def loadable_key(key: bytes) -> bytes:
    """Rewrite the PEM header for OpenSSL. Talos puts the algorithm in the header of what is a plain PKCS#8 key."""
    return key.replace(_TALOS_HEADER, _OPENSSL_HEADER)


def client_context(ca: bytes, crt: bytes, key: bytes, *, alpn: tuple[str, ...] = ("h2",)) -> ssl.SSLContext:
    """Return a client context that trusts only this CA and verifies the server's address. Raises CredentialsError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.set_alpn_protocols(list(alpn))
    trust(context, ca)
    load_identity(context, crt, key)
    return context


def insecure_context() -> ssl.SSLContext:
    """Return a context without verification, for the self-signed certificate of a node in maintenance mode."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.set_alpn_protocols(["h2"])
    return context


async def demands_certificate(host: str, port: int) -> bool:
    """Return whether a server completes a TLS handshake and then drops a client without a certificate.

    A configured node does that. One in maintenance mode starts HTTP/2, and a mere port forward has no handshake.
    """
    try:
        connecting = asyncio.open_connection(host, port, ssl=insecure_context())
        reader, writer = await asyncio.wait_for(connecting, _PROBE_SECONDS)
    except OSError:
        return False
    try:
        return not await asyncio.wait_for(reader.read(1), _PROBE_SECONDS)
    except TimeoutError:
        return False
    except OSError:
        return True
    finally:
        writer.transport.abort()


def trust(context: ssl.SSLContext, ca: bytes) -> None:
    """Trust the CA certificates in this PEM. Raises CredentialsError if it has none."""
    try:
        context.load_verify_locations(cadata=ca.decode("ascii"))
    except ssl.SSLError, ValueError:
        raise CredentialsError("the CA is not a certificate in PEM form") from None
    if not context.get_ca_certs():
        raise CredentialsError("the CA certificate is not marked as a CA")


def load_identity(context: ssl.SSLContext, crt: bytes, key: bytes) -> None:
    """Load the certificate and key to present to the peer. Raises CredentialsError if they are unusable."""
    try:
        with _as_file(crt.strip() + b"\n" + loadable_key(key).strip() + b"\n") as path:
            # Without a callback, OpenSSL would prompt on the terminal for the password of an encrypted key.
            context.load_cert_chain(path, password=lambda: b"")
    except ssl.SSLError as error:
        if error.reason == "KEY_VALUES_MISMATCH":
            raise CredentialsError("the certificate does not belong to the private key") from None
        raise CredentialsError("the certificate or its private key is not in PEM form, or is encrypted") from None


@contextmanager
def _as_file(content: bytes) -> Iterator[str]:
    """Yield a path with this content, because ``ssl`` only loads files: a memfd on Linux, else a temporary file."""
    if hasattr(os, "memfd_create") and Path("/proc/self/fd").is_dir():
        descriptor = os.memfd_create("identity", os.MFD_CLOEXEC)
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            yield f"/proc/self/fd/{descriptor}"
        return
    with tempfile.NamedTemporaryFile() as temporary:  # readable only by this user
        temporary.write(content)
        temporary.flush()
        yield temporary.name
