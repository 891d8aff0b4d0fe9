"""A foundation on Scaleway: each part that the stack file names is made, or looked at where it exists."""

from functools import partial
from typing import Any

import pulumi
from pulumiverse_scaleway import network as vpc
from pulumiverse_scaleway import object as storage
from pulumiverse_scaleway import registry, secrets

from talos_stacks.topology import TopologyError
from talos_stacks.topology.platforms.scaleway import foundation

from ..nodes.base import Ground
from ..nodes.scaleway.network import Network, private_network, public_gateway, way_out
from ..nodes.scaleway.provider import Keys, Place, provider
from ..plan import default_config, refuse
from ..registry import current_program
from ..resources.node import PACKAGE
from .database import Database, DatabaseArgs


class Guard(pulumi.CustomResource):
    """Goes before what a cluster needs of a foundation, and not while one stands on it."""

    network: pulumi.Output[str]
    """The id of that network. Whoever takes it from here goes before the guard."""

    def __init__(
        self, name: str, network: pulumi.Input[str], gateway: pulumi.Input[str] | None, opts: pulumi.ResourceOptions
    ) -> None:
        """Take what ``foundation_guard`` describes: the network, and its way out where there is one."""
        super().__init__(f"{PACKAGE}:index:Guard", name, {"network": network, "gateway": gateway}, opts)


class Foundation(pulumi.ComponentResource):
    """Owns a private network with its gateway, a database, buckets, a registry namespace and secrets, as far as they
    are wanted. Database and buckets are protected, with what they depend on.
    """

    outputs: pulumi.Output[dict[str, Any]]
    """What ``foundation.Outputs`` of the topology has."""
    ground: Ground | None = None
    """What a cluster stands on, where there is a private network."""

    def __init__(
        self,
        name: str,
        wanted: foundation.Foundation,
        opts: pulumi.ResourceOptions | None = None,
        *,
        config: pulumi.Config | None = None,
    ) -> None:
        """Create the foundation. ``config`` holds the Scaleway keys; its default is that of ``ClusterArgs``."""
        super().__init__("talos-stacks:scaleway:Foundation", name, None, opts)
        self._wanted, self._place = wanted, Place(wanted.project, wanted.region, wanted.zone)
        config = config or default_config()
        self._keys = Keys("keys", self._place, config, pulumi.ResourceOptions(parent=self))
        self._child = pulumi.ResourceOptions(parent=self, provider=provider(name, self._place, config, self))
        self._kept = pulumi.ResourceOptions.merge(self._child, pulumi.ResourceOptions(protect=True))
        told = {"project": wanted.project, "region": wanted.region} | self._inside() | self._beside()
        self.outputs = pulumi.Output.all(**told).apply(partial(_checked, wanted))
        current_program().foundation = wanted, self.ground
        self.register_outputs({})

    def _inside(self) -> dict[str, Any]:
        """Make the private network and what is in it."""
        wanted = self._wanted
        if not wanted.network:
            return {}
        network = self._network(wanted.network)
        told: dict[str, Any] = {"network": {"id": network.id, "subnet": network.ipv4_subnet.subnet}}
        parts: list[pulumi.Resource] = [network]
        gateway = way = None
        if wanted.gateway:
            gateway, way = self._gateway(wanted.gateway, network)
            parts.append(way)
            inside = wanted.gateway.inside
            told["gateway"] = {"id": gateway, "address": str(wanted.gateway.address), "inside": inside and str(inside)}
        if wanted.database:
            database = Database("database", DatabaseArgs(wanted, self._place, network.id, self._keys), self._child)
            parts.append(database.last)
            told["database"] = database.told
        options = pulumi.ResourceOptions(parent=self, provider=self._keys, depends_on=parts)
        self.ground = Ground(Guard("guard", network.id, way.id if way else None, options).network, gateway)
        return told

    def _network(self, wanted: foundation.PrivateNetwork) -> vpc.PrivateNetwork:
        """Return the network. It is protected from edits: another subnet would be another network."""
        if wanted.id:
            return vpc.PrivateNetwork.get("network", self._place.regional(wanted.id), opts=self._child)
        return private_network(self._wanted.name, wanted.subnet, wanted.vpc, self._place, self._kept)

    def _gateway(
        self, wanted: foundation.PublicGateway, network: vpc.PrivateNetwork
    ) -> tuple[pulumi.Output[str], pulumi.CustomResource]:
        """Return the id of the gateway, and what has to be there for machines to get out by it."""
        place = self._place
        if wanted.id:
            gateway = vpc.PublicGateway.get("gateway", place.zoned(wanted.id), opts=self._child)
        else:
            assert wanted.ip  # noqa: S101 - a rule wants it for one that is made
            gateway = public_gateway(self._wanted.name, wanted.ip, wanted.type, place, self._child)
        if not wanted.inside:
            return gateway.id, gateway
        way = way_out(gateway.id, Network(network.id, place), wanted.inside, self._child)
        return way.gateway_id, way

    def _beside(self) -> dict[str, Any]:
        """Make what is reached over the Internet, with keys."""
        wanted, place = self._wanted, self._place
        told: dict[str, Any] = {
            "buckets": {key: self._bucket(key, bucket).name for key, bucket in wanted.buckets.items()},
            "secrets": {key: self._secret(key, secret).id for key, secret in wanted.secrets.items()},
        }
        if wanted.registry and wanted.registry.id:
            namespace = registry.Namespace.get("registry", place.regional(wanted.registry.id), opts=self._child)
            told["registry"] = namespace.endpoint
        elif wanted.registry:
            name = f"{wanted.name}-{wanted.project[:8]}"
            told["registry"] = registry.Namespace(
                "registry", name=name, is_public=False, project_id=place.project, region=place.region, opts=self._child
            ).endpoint
        return told

    def _bucket(self, key: str, wanted: foundation.Bucket) -> storage.Bucket:
        place = self._place
        if wanted.id:
            return storage.Bucket.get(key, place.regional(wanted.id), opts=self._child)
        return storage.Bucket(
            key,
            name=f"{self._wanted.name}-{key}-{place.project[:8]}",
            versioning=storage.BucketVersioningArgs(enabled=wanted.versioning),
            project_id=place.project,
            region=place.region,
            opts=self._kept,
        )

    def _secret(self, key: str, wanted: foundation.SecretContainer) -> secrets.Secret:
        place = self._place
        if wanted.id:
            return secrets.Secret.get(key, place.regional(wanted.id), opts=self._child)
        name = f"{self._wanted.name}-{key}"
        return secrets.Secret(key, name=name, project_id=place.project, region=place.region, opts=self._child)


def _checked(wanted: foundation.Foundation, told: dict[str, Any]) -> dict[str, Any]:
    """Return what the stack tells; raise ``pulumi.RunError`` where a part that exists is not what the file says."""
    try:
        foundation.check_outputs(wanted, told)
    except TopologyError as error:
        raise refuse(error.lines) from None
    return told
