"""Certificates that the real clients can load. Nothing verifies them, so each process creates them once."""

from datetime import UTC, datetime
from functools import cache

from cryptography.hazmat.primitives.asymmetric import ec

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.credentials import CertificateAuthority, KubeadmCredentials
from talos_stacks.machinery.pki import create_ca
from tests.clients.talos.machines import archive, kubeconfig_text
from tests.clients.talos.pki import Authority


@cache
def talos_credentials():
    authority = Authority()
    admin = authority.client()
    return Credentials(authority.pem, admin.crt, admin.key)


@cache
def kubeadm_credentials():
    pair = create_ca(ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC), "kubernetes")
    authority = CertificateAuthority(pair.crt.encode(), pair.key.encode())
    return KubeadmCredentials(authority, authority)


@cache
def kubeconfig_archive():
    authority = Authority("kubernetes")
    return archive(kubeconfig_text(authority.pem, authority.client()))
