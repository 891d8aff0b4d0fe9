"""How to replay the recordings of the real OpenStack plugin. ``replay.Platform`` describes these names."""

from talos_stacks.simulator.fake_providers.store import Store
from tests.components import every_key
from tests.components.platforms.sites import Site
from tests.e2e.support.rehearsal import example_topology
from tests.e2e.support.small import small_cluster
from tests.topology.stacks import valid

PACKAGE = "openstack"
SECRETS = {"applicationCredentialSecret": "lab", "password": "lab"}
ASSIGNED = (
    "*.projectId",
    "*.tenantId",
    *(f"image:Image.{name}" for name in ("checksum", "owner", "properties.os_hash_value", "sizeBytes")),
    "instance:Instance.flavorId",
    "instance:Instance.networks.mac",
    "loadBalancer:LoadBalancer.vipPortId",
    "port:Port.macAddress",
)
SETS = ("allSecurityGroupIds", "allowedAddressPairs", "securityGroupIds", "securityGroups")
DIFFERENCES = {
    **dict.fromkeys(
        ("image:Image.createdAt", "image:Image.updatedAt", "instance:Instance.created", "instance:Instance.updated"),
        "the fake keeps no times, and the program reads none",
    ),
    "* router:Router.*externalFixedIps*": "the lab's external network has no addresses",
    **{
        f"getFlavor:getFlavor.{name}": "the lab cannot know the flavors of the user's cloud"
        for name in ("disk", "flavorId", "id", "isPublic", "ram", "rxTxFactor", "vcpus")
    },
    **dict.fromkeys(
        ("getAvailabilityZones:getAvailabilityZones.id", "getImageIds:getImageIds.id"), "only a hash of the result"
    ),
    "Update portSecGroupAssociate:PortSecGroupAssociate.allSecurityGroupIds": (
        "the real plugin still lists a group that it has just removed from the port"
    ),
}
UNDECLARED = ()


def by_hand(kind, name, change):
    """Return a function that calls ``change`` with the cloud's inventory and the ID of a resource."""

    def apply(site, translate):
        with Store("openstack", ("things",), site.path).transaction() as state:
            things = state["things"]
            change(things, next(key for key, item in things.items() if item["kind"] == kind and name in item["name"]))

    return apply


def stop(things, server):
    things[server]["state"]["powerState"] = "shutoff"


def make_foreign(things, server):
    things[server]["name"] = "old-name"
    things[server]["state"] |= {"keyPair": "admin", "metadata": {"owner": "ops"}}
    image = next(key for key, item in things.items() if item["kind"] == "image")
    next(item for item in things.values() if item["name"] == "small-worker-logs")["state"]["imageId"] = image


BEFORE = {
    "life/12-image-refresh": by_hand("image", "talos", dict.pop),
    "life/15-stopped-refresh": by_hand("server", "small-worker", stop),
    "life/17-adopt": by_hand("server", "small-worker", make_foreign),
}


def site(scenario, folder):
    """``life`` changes a running cluster. ``existing`` uses an existing network, and ``dual`` has IPv6."""
    if scenario == "existing":
        return Site("openstack", folder, valid("openstack-every-key"))
    zones = {"nodes": [{"availabilityZone": zone} for zone in ("az1", "az2")]}
    return Site("openstack", folder, small_cluster("openstack"), zones)


def stacks():
    full = {key: value for key, value in every_key.stack("openstack").items() if key not in ("bootstrap", "secrets")}
    alternatives = [
        full | section for key, section in every_key.section("openstack", "instead").items() if "platform" in section
    ]
    others = [example_topology("openstack"), valid("openstack-dual-stack"), valid("openstack-every-key")]
    secrets = dict.fromkeys(("gitopsKey", "diskPassphrase", "openstackSecret"), "key")
    return [{"cluster": cluster, "secrets": secrets} for cluster in (full, *alternatives, *others)]
