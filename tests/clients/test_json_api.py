"""The TLS settings and retries of the platform clients."""

import ssl

import httpx
import pytest

from talos_stacks.clients.http_clients import provider_verification
from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.simulator.machine.pki import new_ca


@pytest.fixture
def ca_file(tmp_path, monkeypatch):
    file = tmp_path / "ca.pem"
    file.write_bytes(new_ca("first").crt)
    monkeypatch.setenv("SSL_CERT_FILE", str(file))
    return file


def test_cas_are_loaded_again_only_for_another_bundle(ca_file, monkeypatch):
    assert provider_verification(insecure=False) is provider_verification(insecure=False)
    (other := ca_file.with_name("other.pem")).write_bytes(new_ca("second").crt)
    monkeypatch.setenv("SSL_CERT_FILE", str(other))
    (trusted,) = provider_verification(insecure=False).get_ca_certs()
    assert trusted["subject"] == ((("organizationName", "second"),),)


@pytest.mark.usefixtures("ca_file")
def test_certificates_are_verified_without_strict_mode(monkeypatch):
    strict = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    strict.verify_flags |= ssl.VERIFY_X509_STRICT  # as `create_default_context` does
    monkeypatch.setattr(ssl, "create_default_context", lambda: strict)
    context = provider_verification(insecure=False)
    assert context is strict and context.verify_mode == ssl.CERT_REQUIRED and context.check_hostname
    assert not context.verify_flags & ssl.VERIFY_X509_STRICT
    assert provider_verification(insecure=True) is False


async def test_only_a_get_is_repeated_after_a_disconnect_and_only_once():
    methods = []

    def respond(request):
        methods.append(request.method)
        if len(methods) != 2:
            raise httpx.RemoteProtocolError("Server disconnected without sending a response.")
        return httpx.Response(200, json={"data": "answer"})

    client = Client("https://pve.invalid", "token", insecure=True)
    client._http = httpx.AsyncClient(transport=httpx.MockTransport(respond), base_url="https://pve.invalid")
    assert await client.get("/version") == "answer"
    for call in (client.run_task("pve", "POST", "/stop", 0), client.get("/version")):
        with pytest.raises(ProxmoxError, match="Server disconnected"):
            await call
    assert methods == ["GET", "GET", "POST", "GET", "GET"]
