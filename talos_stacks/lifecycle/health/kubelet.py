"""Check that the kubelet that runs was started with the machine's current configuration.

Talos restarts the kubelet whenever its spec or its secrets (CAs, bootstrap token, endpoint) change.
"""

import contextlib
from dataclasses import replace

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.errors import TalosError
from talos_stacks.clients.talos.gen.kubernetes_pb2 import NodenameSpec
from talos_stacks.clients.talos.gen.resources_pb2 import KubeletSpecSpec
from talos_stacks.clients.talos.kubernetes_images import KUBELET
from talos_stacks.clients.talos.models import Service
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.lifecycle.health import controllers, crashes
from talos_stacks.lifecycle.health.propagation import changed_since, is_pending
from talos_stacks.lifecycle.health.unmet import Unmet

_CONTROLLERS = r"k8s\.Kubelet(Config|Spec|Service)Controller"


async def outdated(client: Client, kubelet: Service) -> Unmet | None:
    """Return why this kubelet does not have the current configuration. Raises TalosError."""
    specs = (await client.resources(KUBELET.namespace, KUBELET.resource)).values()
    configs = (await client.resources(KUBELET.namespace, "KubeletConfigs.kubernetes.talos.dev")).values()
    secrets = (await client.resources("secrets", "KubeletSecrets.secrets.talos.dev")).values()
    # Every change since the boot counts, because the kubelet may have restarted with its old files.
    if any(changed_since(resource, 0) for resource in (*configs, *specs, *secrets)) and (
        unmet := await controllers.failure(client, _CONTROLLERS, "the kubelet's settings")
    ):
        return unmet
    for resource in (*specs, *secrets):
        if await is_pending(client, resource, kubelet.started):
            hint = f"`talosctl -n {client.address} dmesg` shows why if Talos cannot restart it"
            return Unmet("kubelet has not restarted with the new configuration yet", hint)
    return None


async def node_name(client: Client) -> str | None:
    """Return the name of the kubelet's Node: empty if not known yet, None if it registers none. Raises TalosError."""
    resource = (await client.resources("k8s", "Nodenames.kubernetes.talos.dev")).get("nodename")
    spec = NodenameSpec.FromString(resource.spec if resource else b"")
    return None if spec.skip_node_registration else spec.nodename


def registration_hint(machine: Addressable) -> str:
    """Return the fix for a running kubelet without a Node."""
    return (
        f"a kubelet registers its Node only when it starts, so run `talosctl -n {machine.address} service kubelet"
        f" restart`; `talosctl -n {machine.address} logs kubelet` shows why if the Node stays missing"
    )


async def with_last_error(client: Client, kubelet: Service, unmet: Unmet) -> Unmet:
    """Add the last error of a kubelet that has exited to the report that it is unhealthy."""
    if not kubelet.has_crashed or not (error := await crashes.last_error(client, kubelet.id)):
        return unmet
    final = False
    with contextlib.suppress(TalosError):
        specs = (await client.resources(KUBELET.namespace, KUBELET.resource)).values()
        final = any(crashes.rejects_flag(error, KubeletSpecSpec.FromString(spec.spec).args) for spec in specs)
    return replace(unmet, seen=f"{unmet.seen}; its last error: {error}", final=final)
