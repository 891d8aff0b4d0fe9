"""The Kubeconfig call: an administrator's kubeconfig, as a tar.gz with one file."""

import gzip
import tarfile
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from functools import cache

from cryptography.hazmat.primitives.asymmetric import ec

from talos_stacks.clients.talos.gen.common_pb2 import Data
from talos_stacks.machinery import KeyPair, kubeconfig_of
from talos_stacks.machinery.pki import CLIENT, issue, named
from talos_stacks.simulator.machine.api.dispatch import Call
from talos_stacks.simulator.machine.api.lifecycle import control_plane_only
from talos_stacks.simulator.machine.pki import Authority
from talos_stacks.simulator.machine.settings import Settings

_LIFETIME = timedelta(days=365)


async def kubeconfig(call: Call) -> AsyncIterator[Data]:
    """Issue a client certificate and pack the file in a tar without padding and end blocks, as Talos does.

    Source: ``Kubeconfig`` in Talos's v1alpha1_server.go, and the recording kubeconfig-archive.json.
    """
    control_plane_only(call, "kubeconfig")
    text = admin_kubeconfig(call.session.settings).encode()
    entry = tarfile.TarInfo("kubeconfig")
    entry.size, entry.mode = len(text), 0o600
    yield Data(bytes=gzip.compress(entry.tobuf(tarfile.USTAR_FORMAT) + text))


def admin_kubeconfig(settings: Settings) -> str:
    """The kubeconfig of an administrator of the cluster. It trusts every accepted CA.

    Source: ``GenerateAdmin`` in Talos's pkg/kubeconfig/generate.go.
    """
    trusted = settings.accepted_kubernetes_cas.decode()
    return kubeconfig_of(settings.cluster_name, settings.endpoint_url, trusted, _administrator(settings.kubernetes_ca))


@cache
def _administrator(authority: Authority) -> KeyPair:
    """Issue one certificate for all who ask. Its key is ECDSA under any CA: an RSA key takes seconds to make."""
    pair = KeyPair(authority.crt.decode(), authority.key.decode())
    key = ec.generate_private_key(ec.SECP256R1())
    return issue(pair, key, named("system:masters", "admin"), [CLIENT], now=datetime.now(UTC), lifetime=_LIFETIME)
