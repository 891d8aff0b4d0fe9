"""Check the kubelet: that it runs the current configuration, and why a component exited.

Talos restarts the kubelet whenever its spec or its secrets (CAs, bootstrap token, endpoint) change.
"""

import contextlib
import re
from collections.abc import Sequence
from dataclasses import replace

from talos_stacks.clients.talos import Client, TalosError
from talos_stacks.clients.talos.errors import redact
from talos_stacks.clients.talos.gen.kubernetes_pb2 import NodenameSpec
from talos_stacks.clients.talos.gen.resources_pb2 import KubeletSpecSpec
from talos_stacks.clients.talos.machine_config import KUBELET
from talos_stacks.clients.talos.models import Service
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.lifecycle.health import propagation
from talos_stacks.lifecycle.health.propagation import changed_since, is_pending
from talos_stacks.lifecycle.health.unmet import Unmet

_TAIL = 20  # lines
_CRI_PREFIX = re.compile(r"\S+ std(?:out|err) [FP] ?")
_ERROR = re.compile(r'^(?:Error:|error:|panic:|[EF]\d{4} )|"err":')
_KLOG_HEADER = re.compile(r"^[EF]\d{4} [^\]]*\] ")
_UNKNOWN_FLAG = re.compile(r"unknown flag: --([\w-]+)")
_INVALID_VALUE = re.compile(r'invalid argument "(.*)" for "(?:-\w, )?--([\w-]+)" flag')


async def last_error(client: Client, name: str, *, container: bool = False) -> str:
    """Return the last error in the log of a service or container, redacted; empty if there is no log."""
    try:
        log = await client.logs(name, container=container, tail=_TAIL)
    except TalosError:
        return ""
    lines = [text for line in log.splitlines() if (text := _CRI_PREFIX.sub("", line, count=1).strip())]
    errors = [line for line in lines if _ERROR.search(line)] or lines
    return redact(_KLOG_HEADER.sub("", errors[-1]).replace('\\"', '"')) if errors else ""


def rejects_flag(error: str, command: Sequence[str]) -> bool:
    """Return whether an error rejects a flag of this command line, so that every restart will fail too."""
    if unknown := _UNKNOWN_FLAG.search(error):
        return any(word.startswith(f"--{unknown[1]}=") for word in command)
    invalid = _INVALID_VALUE.search(error)
    return invalid is not None and f"--{invalid[2]}={invalid[1]}" in command


_CONTROLLERS = r"k8s\.Kubelet(Config|Spec|Service)Controller"


async def outdated(client: Client, kubelet: Service) -> Unmet | None:
    """Return why this kubelet does not have the current configuration. Raises TalosError."""
    specs = (await client.resources(KUBELET.namespace, KUBELET.resource)).values()
    configs = (await client.resources(KUBELET.namespace, "KubeletConfigs.kubernetes.talos.dev")).values()
    secrets = (await client.resources("secrets", "KubeletSecrets.secrets.talos.dev")).values()
    # Every change since the boot counts, because the kubelet may have restarted with its old files.
    if any(changed_since(resource, 0) for resource in (*configs, *specs, *secrets)) and (
        unmet := await propagation.failure(client, _CONTROLLERS, "the kubelet's settings")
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
    if not kubelet.has_crashed or not (error := await last_error(client, kubelet.id)):
        return unmet
    final = False
    with contextlib.suppress(TalosError):
        specs = (await client.resources(KUBELET.namespace, KUBELET.resource)).values()
        final = any(rejects_flag(error, KubeletSpecSpec.FromString(spec.spec).args) for spec in specs)
    return replace(unmet, seen=f"{unmet.seen}; its last error: {error}", final=final)
