"""How to replay the recordings of pulumi-scaleway, which ran against a local API that follows recorded responses."""

from talos_stacks.simulator.fake_providers.store import Store
from tests.components import every_key
from tests.components.platforms.sites import SECRETS as STACK_SECRETS
from tests.components.platforms.sites import Site
from tests.e2e.support.rehearsal import example_topology
from tests.topology.samples import staging

PACKAGE = "scaleway"
SECRETS = {
    "accessKey": STACK_SECRETS["scalewayAccessKey"],
    "secretKey": STACK_SECRETS["scalewaySecretKey"],
    **dict.fromkeys(("password", "data"), "a-Password-of-2026"),
}
_SUBNET = ("createdAt", "id", "updatedAt")
ASSIGNED = (
    *(f"*.{name}" for name in ("createdAt", "creationDate", "modificationDate", "updatedAt")),
    *(f"*.{name}" for name in ("macAddress", "organizationId", "privateIps.id", "srn")),
    *(f"privateNetwork:PrivateNetwork.{subnet}.{name}" for subnet in ("ipv4Subnet", "ipv6Subnets") for name in _SUBNET),
    "bucket:Bucket.lifecycleRules.id",
    "instance:Instance.privateNetwork.endpointId",
    "server:Server.rootVolume.volumeId",
    "server:Server.securityGroupId",
)
_UNUSED_LISTS = {
    "instance:Instance.upgradableVersions": ("id", "minorVersion", "name", "version"),
    "ip:Ip.resources": ("id", "macAddress", "name", "type"),
    "secret:Secret.versions": ("createdAt", "latest", "revision", "secretId", "status", "updatedAt"),
}
DIFFERENCES = {
    **dict.fromkeys(
        (
            "secret:Secret.versionCount",
            *_UNUSED_LISTS,
            *(f"{path}.{name}" for path, names in _UNUSED_LISTS.items() for name in names),
        ),
        "describes other resources or Scaleway's catalog; it is only an output, and the program does not read it",
    ),
    "Import bucket:Bucket.acl": "the provider never reads this deprecated input; the fake fills in its default",
    "Import privilege:Privilege.permissionStatus": "the provider reports drift, as an import has no permission yet",
    "Update server:Server.ipIds": "the provider empties the list if the state has ipId; the program ignores both",
}
UNDECLARED = ()
UNRECORDED = ("server:Server.userData", "server:Server.userData.cloud-init")
"""The inputs that the next recording must add. The fake follows the provider's source for them."""
_OTHER_VOLUME = "fr-par-1/6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"


def _by_hand(change):
    """Return a step that changes the inventory and the system node's entry."""

    def step(site, _):
        with Store("scaleway", ("things",), site.path).transaction() as state:
            things = state["things"]
            servers = (entry for entry in things.values() if entry["kind"] == "server")
            change(things, next(entry["state"] for entry in servers if entry["name"] == "staging-system-01"))

    return step


def _attach_volume(things, server):
    things[_OTHER_VOLUME] = {"kind": "volume", "name": "pvc", "size": 1, "uses": []}
    server["additionalVolumeIds"].append(_OTHER_VOLUME)


def _delete_image_and_protect(things, server):
    del things[server["image"]]
    server["protected"] = True


def _set_up_as_another_tool(things, server):
    address = "fr-par-1/6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a02"
    public = {"id": address, "address": "51.15.0.7", "family": "inet", "gateway": "62.210.0.1", "netmask": "32"}
    server |= {"enableDynamicIp": True, "ipId": address, "ipIds": [address], "tags": ["theirs"]}
    server["publicIps"] = [public | {"provisioningMode": "dhcp"}]
    server["rootVolume"]["boot"] = True


BEFORE = {
    "lifecycle/10-resize-with-other-volume": _by_hand(_attach_volume),
    "lifecycle/11-deleted-image-and-protection": _by_hand(_delete_image_and_protect),
    "lifecycle/12-adopt": _by_hand(_set_up_as_another_tool),
    "lifecycle/14-replace": _by_hand(lambda _, server: server.update(protected=False)),
}


def site(scenario, folder):
    """Return a project with the public address of the foundation's gateway."""
    return Site("scaleway", folder, {"platform": staging()})


def stacks():
    own = every_key.stack("scaleway") | {"secrets": {"generate": True}}
    del own["bootstrap"]  # It needs a file, as imported secrets do.
    on_foundation = example_topology("staging")
    on_foundation["platform"]["talosApi"] = {"open": True}
    other_database = staging()
    other_database["database"] = {"volume": {"size": 20}}
    secrets = STACK_SECRETS | {"gitopsKey": "key", "diskPassphrase": "key"}
    for cluster in (own, own | every_key.section("scaleway", "instead")["platform.privateNetwork"], on_foundation):
        yield {"cluster": cluster, "secrets": secrets}
    for foundation in (staging(), other_database):
        yield {"cluster": None, "foundation": foundation, "secrets": secrets}
