"""Who asks Scaleway, and where: the stack alone says it."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

import pulumi
import pulumiverse_scaleway as scaleway

from talos_stacks.topology import Node, ScalewayNode, ScalewaySettings, Topology

from ...providers import provider_of
from ...resources.node import PACKAGE

PROVIDER_PACKAGE = "scaleway"
ACCESS_KEY, SECRET_KEY = "scalewayAccessKey", "scalewaySecretKey"
_API = "https://api.scaleway.com"
_UNSAID = """
    SCW_ACCESS_KEY SCW_SECRET_KEY SCW_TOKEN SCW_INSECURE SCW_TLSVERIFY SCW_PROFILE SCW_CONFIG_PATH
    SCW_DEFAULT_ORGANIZATION_ID SCW_ORGANIZATION SCW_S3_USE_PATH_STYLE SCALEWAY_ACCESS_KEY SCALEWAY_TOKEN
    SCALEWAY_ORGANIZATION
"""
"""What the provider puts before its own arguments, under old names too."""


@dataclass(frozen=True)
class Place:
    """Where everything is made. Each resource says it: what the provider takes from the shell counts for less."""

    project: str
    region: str
    zone: str

    def zoned(self, identity: str) -> str:
        """The id of something in the zone, as the provider writes it."""
        return f"{self.zone}/{identity}"

    def regional(self, identity: str) -> str:
        """The id of something in the region."""
        return f"{self.region}/{identity}"


def environment(topology: Topology) -> Mapping[str, str | None]:
    """Return what the provider would take from the shell, where it counts more than the stack."""
    return shell(place_of(topology))


def shell(place: Place) -> Mapping[str, str | None]:
    """Return the same for anything in a place."""
    regions = dict.fromkeys(("SCW_DEFAULT_REGION", "SCW_REGION", "SCALEWAY_REGION"), place.region)
    storage = ("SCW_S3_ENDPOINT", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3")
    return {
        "SCW_API_URL": _API,
        "SCW_DEFAULT_PROJECT_ID": place.project,
        "SCW_DEFAULT_ZONE": place.zone,
        **regions,
        **dict.fromkeys(storage, object_storage(place)),
        **dict.fromkeys(_UNSAID.split()),
    }


def object_storage(place: Place) -> str:
    """Return the URL of the region's object storage."""
    return f"https://s3.{place.region}.scw.cloud"


def lifecycle_secrets(topology: Topology) -> Collection[str]:
    """Return both API keys, which are needed to upload boot images."""
    return ACCESS_KEY, SECRET_KEY


def provider(name: str, place: Place, config: pulumi.Config, parent: pulumi.Resource) -> pulumi.ProviderResource:
    """Return the provider that ``parent`` has inherited, or create one.

    The profile file of the Scaleway CLI only fills in arguments that are not set here.
    """
    return provider_of(parent, PROVIDER_PACKAGE) or scaleway.Provider(
        name,
        access_key=config.require_secret(ACCESS_KEY),
        secret_key=config.require_secret(SECRET_KEY),
        api_url=_API,
        project_id=place.project,
        region=place.region,
        zone=place.zone,
        opts=pulumi.ResourceOptions(parent=parent),
    )


class Keys(pulumi.ProviderResource):
    """The project's own provider once more, with the keys of the cloud: for object storage, and for Scaleway's API."""

    def __init__(self, name: str, place: Place, config: pulumi.Config, opts: pulumi.ResourceOptions) -> None:
        """Take the keys of the stack; for a bucket the first says the project too."""
        access = config.require_secret(ACCESS_KEY).apply(lambda key: f"{key}@{place.project}")
        keys = {"accessKey": access, "secretKey": config.require_secret(SECRET_KEY)}
        super().__init__(PACKAGE, name, keys, opts)


def settings_of(topology: Topology) -> ScalewaySettings:
    """The settings of the platform."""
    assert isinstance(topology.platform, ScalewaySettings)  # noqa: S101 - PLATFORMS has chosen this module by its kind
    return topology.platform


def place_of(topology: Topology) -> Place:
    """Where the cluster is."""
    settings = settings_of(topology)
    return Place(settings.project, settings.region, settings.zone)


def instance_of(node: Node) -> ScalewayNode:
    """The node as this platform has it."""
    assert isinstance(node, ScalewayNode)  # noqa: S101 - the topology gives every platform its own nodes
    return node
