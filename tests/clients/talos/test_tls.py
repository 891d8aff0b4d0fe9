import asyncio
import gc
import os
import ssl
import tempfile
from asyncio.sslproto import SSLProtocol
from pathlib import Path

import pytest

from talos_stacks.clients.talos import Credentials, CredentialsError, tls
from talos_stacks.clients.talos.channel import Channel
from tests.clients.talos.machines import server_context
from tests.clients.talos.pki import Authority


def test_talos_ed25519_keys_load_into_openssl() -> None:
    authority = Authority()
    admin = authority.client()
    assert b"ED25519 PRIVATE KEY" in admin.key
    context = Credentials(authority.pem, admin.crt, admin.key).context()
    assert context.verify_mode is ssl.CERT_REQUIRED
    assert context.check_hostname


def test_credentials_repr_hides_their_content() -> None:
    assert repr(Credentials(b"ca", b"crt", b"key")) == "Credentials()"


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        ("ca", "the CA is not a certificate in PEM form"),
        ("leaf as ca", "the CA certificate is not marked as a CA"),
        ("key", "the certificate or its private key is not in PEM form, or is encrypted"),
        ("pair", "the certificate does not belong to the private key"),
    ],
)
def test_unusable_credentials_are_rejected_without_showing_them(fault: str, message: str) -> None:
    authority = Authority()
    admin = authority.client()
    faulty = {
        "ca": Credentials(b"TOPSECRET", admin.crt, admin.key),
        "leaf as ca": Credentials(admin.crt, admin.crt, admin.key),
        "key": Credentials(authority.pem, admin.crt, b"TOPSECRET"),
        "pair": Credentials(authority.pem, admin.crt, authority.client().key),
    }[fault]
    with pytest.raises(CredentialsError) as caught:
        faulty.context()
    assert str(caught.value) == message


def test_encrypted_key_does_not_prompt_for_a_password() -> None:
    from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, generate_private_key
    from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, PrivateFormat

    key = generate_private_key(SECP256R1()).private_bytes(
        Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(b"password")
    )
    authority = Authority()
    with pytest.raises(CredentialsError, match="or is encrypted"):
        Credentials(authority.pem, authority.client().crt, key).context()


def test_temporary_key_file_is_private_and_deleted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(os, "memfd_create", raising=False)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    modes: list[int] = []
    load = ssl.SSLContext.load_cert_chain

    class RecordingContext(ssl.SSLContext):
        def load_cert_chain(self, certfile, *rest, **options) -> None:  # type: ignore[no-untyped-def]
            modes.append(Path(certfile).stat().st_mode & 0o777)
            load(self, certfile, *rest, **options)

    authority = Authority()
    admin = authority.client()
    tls.load_identity(RecordingContext(ssl.PROTOCOL_TLS_CLIENT), admin.crt, admin.key)
    assert modes == [0o600]
    assert list(tmp_path.iterdir()) == []


async def test_failed_handshakes_free_their_buffers_without_the_garbage_collector() -> None:
    """The program rarely collects, and a wait for a node can fail thousands of handshakes."""
    untrusted = server_context(None, Authority().server("127.0.0.1"))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", ssl=untrusted) as server:
        channel = Channel.to(*server.sockets[0].getsockname(), context)
        gc.disable()
        try:
            for _ in range(10):
                with pytest.raises(ssl.SSLCertVerificationError):
                    await channel.__connect__()
            kept = [item for item in gc.get_objects() if type(item) is SSLProtocol and item._sslcontext is context]
        finally:
            gc.enable()
            channel.close()
    assert len(kept) <= 1  # The last connection may still be closing.
