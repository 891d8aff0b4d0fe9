"""Check that Talos has restarted etcd for its current settings, which it does without a reboot from 1.15 on.

Talos stops etcd, updates EtcdServiceSpec, and starts it again (controllers/etcd/service.go). So once that resource has
the settings, the health of the service is that of the new process.
"""

from ipaddress import ip_address
from urllib.parse import urlsplit

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.gen.resources_pb2 import EtcdPKIStatusSpec, EtcdServiceSpecSpec, EtcdSpecSpec
from talos_stacks.clients.talos.models import Resource
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health.propagation import is_pending
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.machinery.arguments import managed_arguments
from talos_stacks.machinery.releases.talos_features import restarts_etcd_to_apply
from talos_stacks.machinery.releases.versions import Version

_MEMBERSHIP_FLAGS = {"advertise-client-urls", "initial-advertise-peer-urls", "initial-cluster", "initial-cluster-state"}
"""Talos sets these unless the config does."""


async def unmet(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    """Return the setting that etcd has not been restarted for. Raises TalosError.

    An etcd that Talos has not started passes, because it starts with the current settings.
    """
    client = await client_pool.client(machine)
    talos = (await client.version()).release
    if talos is None or not restarts_etcd_to_apply(talos):
        return None
    desired, started = await _read(client, "EtcdSpecs"), await _read(client, "EtcdServiceSpecs")
    if desired is None or started is None:
        return None
    if outdated := await _find_outdated(client, talos, desired, started):
        hint = f"see `talosctl -n {machine.address} service etcd`; Talos restarts a learner only after its promotion"
        return Unmet(f"etcd still runs with its old {outdated}", hint)
    return None


async def _find_outdated(client: Client, talos: Version, desired: Resource, started: Resource) -> str:
    settings, service = EtcdSpecSpec.FromString(desired.spec), EtcdServiceSpecSpec.FromString(started.spec)
    if service.image != settings.image:
        return "image"
    flags = {(name, value) for name, _, value in (word.removeprefix("--").partition("=") for word in service.args)}
    configured = {(name, value) for name, entry in settings.extra_args.items() for value in entry.values}
    if configured - flags:
        return "arguments"
    own = managed_arguments("etcd", (talos.major, talos.minor, talos.patch)) | _MEMBERSHIP_FLAGS
    # A flag that is left over may also be one that a newer Talos sets, so it counts only after a recent change.
    if any(name not in own for name, _ in flags - configured) and await is_pending(client, desired, started.changed):
        return "arguments"
    urls = dict(flags).get("listen-peer-urls", "").split(",")
    listening = {ip_address(host).packed for url in urls if (host := urlsplit(url).hostname)}
    if listening != {address.ip for address in settings.listen_peer_addresses}:
        return "listen addresses"
    certificates = await _read(client, "PKIStatuses")
    if certificates and EtcdPKIStatusSpec.FromString(certificates.spec).ca_fingerprint != service.ca_fingerprint:
        return "CAs"
    return ""


async def _read(client: Client, kind: str) -> Resource | None:
    return (await client.resources("etcd", f"{kind}.etcd.talos.dev")).get("etcd")
