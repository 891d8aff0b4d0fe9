"""A fake Proxmox VE cluster, OpenStack project or Scaleway project, in which any number of stacks can deploy."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

from talos_stacks.simulator.fake_providers.resource import Provider, ProviderError
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.image_factory.images import build_image
from tests.e2e.support.small import small_cluster
from tests.simulator.fake_providers.proxmox import SCHEMATIC, TOKEN, FakeMachines
from tests.versions import TALOS

KINDS = ("openstack", "proxmox", "scaleway")
_KEY = "11111111-1111-1111-1111-111111111111"
SECRETS = {
    "proxmoxApiToken": TOKEN,
    "openstackSecret": "lab",
    **dict.fromkeys(("scalewayAccessKey", "scalewayClusterAccessKey"), "SCWXXXXXXXXXXXXXXXXX"),
    **dict.fromkeys(("scalewaySecretKey", "scalewayClusterSecretKey"), _KEY),
}


class Site:
    """One platform. Its inventory is a JSON file, so a test can copy the site or change it behind Pulumi's back."""

    def __init__(self, kind: str, folder: Path, *clusters: Any) -> None:
        """The resources that ``clusters`` refer to by ID exist already. The default is the small cluster."""
        self.kind, self.path, self.machines = kind, folder / f"{kind}.json", FakeMachines()
        self.clusters = clusters or (small_cluster(kind),)
        self.buckets = _Buckets()

    def provider(self) -> Provider:
        """Return a new provider that is not configured yet."""
        return _PROVIDERS[self.kind](self)

    def preexisting(self, extract: Callable[[Any], dict[str, Any]]) -> Callable[[], dict[str, Any]]:
        inventory = {key: entry for cluster in self.clusters for key, entry in extract(cluster).items()}
        return lambda: inventory


class _Buckets:
    """Object storage in which every object is a boot image."""

    def __init__(self) -> None:
        self.names: set[str] = set()

    def open(self, access_key: str, secret_key: str, region: str) -> None:
        """Accept any credentials."""

    async def create(self, bucket: str) -> None:
        if bucket in self.names:
            raise ProviderError(f"bucket {bucket}: Conflict")
        self.names.add(bucket)

    async def delete(self, bucket: str, *, force: bool) -> None:
        self.names.discard(bucket)

    async def read(self, bucket: str, key: str) -> bytes:
        return build_image("-".join(key.split("-")[-2:]), SCHEMATIC, TALOS) or b""


def _openstack(site: Site) -> Provider:
    from talos_stacks.simulator.fake_providers.openstack import cloud, provider

    store = Store("openstack", ("things",), site.path)
    return provider.Openstack(cloud.Cloud(site.machines, store, site.preexisting(cloud.from_cluster)))


def _proxmox(site: Site) -> Provider:
    from talos_stacks.simulator.fake_providers.proxmoxve import provider, store

    return provider.Proxmoxve(store.Store(site.path), site.machines)


def _scaleway(site: Site) -> Provider:
    from talos_stacks.simulator.fake_providers.scaleway import cloud, provider
    from tests.simulator.scaleway_api import LabApi

    store = Store("scaleway", ("things",), site.path)
    scaleway = cloud.Cloud(site.machines, store, site.preexisting(cloud.from_cluster), site.buckets)
    api = LabApi(site.path.parent)
    scaleway.call_api = lambda method, path, body: api.send(method, path, json.dumps(body).encode())
    return provider.Scaleway(scaleway)


_PROVIDERS = {"openstack": _openstack, "proxmox": _proxmox, "scaleway": _scaleway}
