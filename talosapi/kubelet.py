"""Check that the kubelet that runs was started with the machine's current configuration.

Talos restarts the kubelet whenever its spec or its secrets (CAs, bootstrap token, endpoint) change.
"""

import contextlib
from dataclasses import replace

from talosapi import crashes
from talosapi.client import Client
from talosapi.components import KUBELET
from talosapi.errors import TalosError
from talosapi.gen.resources_pb2 import KubeletSpecSpec
from talosapi.propagation import is_pending
from talosapi.results import Service
from talosapi.unmet import Unmet

_INPUTS = ((KUBELET.namespace, KUBELET.resource), ("secrets", "KubeletSecrets.secrets.talos.dev"))


async def restart_pending(client: Client, kubelet: Service) -> bool:
    """Return whether Talos is about to restart this kubelet. Raises TalosError."""
    for namespace, kind in _INPUTS:
        for resource in (await client.resources(namespace, kind)).values():
            if await is_pending(client, resource, kubelet.started):
                return True
    return False


async def with_last_error(client: Client, kubelet: Service, unmet: Unmet) -> Unmet:
    """Add the last error of a kubelet that has exited to the report that it is unhealthy."""
    if not kubelet.has_crashed or not (error := await crashes.last_error(client, kubelet.id)):
        return unmet
    final = False
    with contextlib.suppress(TalosError):
        specs = (await client.resources(KUBELET.namespace, KUBELET.resource)).values()
        final = any(crashes.rejects_flag(error, KubeletSpecSpec.FromString(spec.spec).args) for spec in specs)
    return replace(unmet, seen=f"{unmet.seen}; its last error: {error}", final=final)
