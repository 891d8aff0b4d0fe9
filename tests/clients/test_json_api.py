"""The TLS settings of the platform clients."""

import ssl

from talos_stacks.clients.json_api import provider_verification


def test_certificates_are_verified_without_strict_mode(monkeypatch):
    strict = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    strict.verify_flags |= ssl.VERIFY_X509_STRICT  # the default from Python 3.13 on
    monkeypatch.setattr(ssl, "create_default_context", lambda: strict)
    context = provider_verification(insecure=False)
    assert context.verify_mode == ssl.CERT_REQUIRED and context.check_hostname
    assert not context.verify_flags & ssl.VERIFY_X509_STRICT
    assert provider_verification(insecure=True) is False
