"""The Kubeconfig RPC, which returns an admin kubeconfig as a tar.gz archive with one file."""

import gzip
import tarfile
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from functools import cache

from cryptography.hazmat.primitives.asymmetric import ec

from talos_stacks.clients.talos.gen.common_pb2 import Data
from talos_stacks.machinery import KeyPair, kubeconfig_of
from talos_stacks.machinery.pki import CLIENT_AUTH, issue_certificate, subject_name
from talos_stacks.simulator.machine.api.dispatch import Call
from talos_stacks.simulator.machine.api.lifecycle import require_control_plane
from talos_stacks.simulator.machine.pki import CertificateAuthority
from talos_stacks.simulator.machine.settings import Settings

_LIFETIME = timedelta(days=365)


async def kubeconfig(call: Call) -> AsyncIterator[Data]:
    """Issue a client certificate and pack the file in a tar without padding and end blocks, as Talos does.

    Source: ``Kubeconfig`` in Talos's v1alpha1_server.go, and the recording kubeconfig-archive.json.
    """
    require_control_plane(call, "kubeconfig")
    text = admin_kubeconfig(call.session.settings).encode()
    entry = tarfile.TarInfo("kubeconfig")
    entry.size, entry.mode = len(text), 0o600
    yield Data(bytes=gzip.compress(entry.tobuf(tarfile.USTAR_FORMAT) + text))


def admin_kubeconfig(settings: Settings) -> str:
    """Return an admin kubeconfig that trusts every accepted CA.

    Source: ``GenerateAdmin`` in Talos's pkg/kubeconfig/generate.go.
    """
    trusted = settings.accepted_kubernetes_cas.decode()
    return kubeconfig_of(
        settings.cluster_name, settings.endpoint_url, trusted, _admin_certificate(settings.kubernetes_ca)
    )


@cache
def _admin_certificate(authority: CertificateAuthority) -> KeyPair:
    """Issue one admin certificate per CA. Its key is always ECDSA, because generating an RSA key takes seconds."""
    pair = KeyPair(authority.crt.decode(), authority.key.decode())
    key = ec.generate_private_key(ec.SECP256R1())
    return issue_certificate(
        pair, key, subject_name("system:masters", "admin"), [CLIENT_AUTH], now=datetime.now(UTC), lifetime=_LIFETIME
    )
