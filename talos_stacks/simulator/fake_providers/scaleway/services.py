"""The managed services of a foundation: databases, secrets and container registries."""

import hashlib
import ipaddress
import re
from typing import Any, override

from pulumiverse_scaleway import databases, registry, secrets

from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.scaleway.network import booked_addresses
from talos_stacks.simulator.fake_providers.scaleway.resource import PRIVATE_IPS, ScalewayResource, derived_uuid
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.sdk import resource_schema
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_CHARACTER_CLASSES = (r"\d", r"[a-z]", r"[A-Z]", r"[^a-zA-Z0-9]")
"""The character classes that a password must contain."""
_PORT = 5432
_ENDPOINT_OUTPUTS = ("enableIpam", "endpointId", "ip", "ipNet", "port", "zone")


class Instance(ScalewayResource):
    """A PostgreSQL instance in a private network."""

    schema, kind = resource_schema(databases.Instance), "database instance"
    references = (("privateNetwork.pnId", "private network"),)
    replaced_by = frozenset({"initSettings", "privateNetwork", "projectId", "region", "snapshotId", "userName"})
    constants = frozendict(
        {
            "certificate": "certificate",
            "logsPolicy": {"maxAgeRetention": 30},
            "settings": {"max_connections": "100"},
            "volumeSizeInGb": 5,
        }
    )
    defaults = frozendict({"volumeType": "lssd"})
    optional_computed = ("privateIps", *(f"privateNetwork.{name}" for name in _ENDPOINT_OUTPUTS))
    spellings = frozendict({"nodeType": str.lower})
    not_imported = (*PRIVATE_IPS, "privateNetwork.endpointId", "privateNetwork.ip")
    enums = ("volumeType",)
    unreadable = frozenset({"password"})

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject a public endpoint, which is the provider's default, and what the provider rejects."""
        endpoint, failures = inputs.get("privateNetwork"), []
        if not endpoint or "loadBalancer" in inputs:
            failures.append(Failure("privateNetwork", "privateNetwork: the lab only simulates a private endpoint"))
        elif bool(endpoint.get("ipNet")) == bool(endpoint.get("enableIpam")):
            failures.append(Failure("privateNetwork", "privateNetwork: set either ipNet or enableIpam"))
        size, local = inputs.get("volumeSizeInGb"), inputs.get("volumeType", "lssd") == "lssd"
        if size and (local or size % 5):
            failures.append(Failure("volumeSizeInGb", "volumeSizeInGb: must be a multiple of 5, and unset for lssd"))
        return failures

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Leave a new instance's address open. Like the provider, a preview does not show that an address changes."""
        planned = await super().plan(state, inputs)
        if planned["privateNetwork"] is UNKNOWN:  # Pulumi asks what the replacement of the network would do.
            return planned
        return planned | {"privateNetwork": {"ip": UNKNOWN, "port": _PORT} | planned["privateNetwork"]}

    @override
    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """Of the private endpoint, only the zone forces a replacement."""
        old, new = (get(values, "privateNetwork", "zone") for values in (state, planned))
        names = [name for name in changed if name != "privateNetwork" or new not in (None, old)]
        return super().replacements(state, planned, names)

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Take the requested address, or else the lowest free one, as in the provider's recordings."""
        endpoint, current = planned["privateNetwork"], inventory.get(resource_id, {})
        if current and endpoint == get(current, "state", "privateNetwork", default=endpoint):
            return {"address": current["address"]}
        taken = booked_addresses(endpoint["pnId"], inventory, resource_id)
        if not endpoint.get("enableIpam"):
            if (requested := endpoint["ipNet"].partition("/")[0]) in taken:
                raise ProviderError(f"address {requested} is already booked")
            return {"address": requested}
        hosts = list(ipaddress.ip_network(inventory[endpoint["pnId"]]["cidr"]))[2:-2]
        return {"address": next(str(host) for host in hosts if str(host) not in taken)}

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        """Describe the endpoint. IPAM lists its address only if IPAM has chosen it."""
        endpoint, address = planned["privateNetwork"], inventory[resource_id]["address"]
        reservation = {"id": f"{planned['region']}/{derived_uuid(resource_id, 'address')}", "address": address}
        described = {
            "endpointId": derived_uuid(resource_id, f"{address}/{endpoint.get('enableIpam', False)}"),
            "ip": address,
            "ipNet": f"{address}/{inventory[endpoint['pnId']]['cidr'].partition('/')[2]}",
            "zone": f"{planned['region']}-1",
        }
        return {
            "privateNetwork": endpoint | described,
            "privateIps": [reservation] if endpoint.get("enableIpam") else [],
        }

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Reject another engine. The real provider then moves the data to an instance with another id."""
        if planned.get("engine") != state.get("engine"):
            raise ProviderError("the lab does not simulate upgrading a database")
        return await super().update(resource_id, state, planned, inputs)


class _Named(ScalewayResource):
    """A resource whose id is that of a database instance with its name.

    A user and a database can have the same id, so the inventory's key also has the kind.
    """

    references = (("instanceId", "database instance"),)
    replaced_by = frozenset({"instanceId", "name", "region"})

    @override
    def new_id(self, planned: Properties) -> str:
        """Return the key in the inventory. Raises ProviderError if it exists."""
        key = self._key(f"{planned['instanceId']}/{planned['name']}")
        if self._cloud.exists(key):
            raise ProviderError(f"{self.kind} {planned['name']} already exists")
        return key

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        return f"{planned['instanceId']}/{planned['name']}", (await super().create(planned, inputs))[1]

    @override
    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        return await super().read(self._key(resource_id), state)

    @override
    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        return resource_id, (await super().import_resource(self._key(resource_id)))[1]

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        return await super().update(self._key(resource_id), state, planned, inputs)

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        await super().delete(self._key(resource_id), state)

    def _key(self, resource_id: str) -> str:
        region, instance, *_, name = resource_id.split("/")
        return f"{region}/{instance}/{self.kind}/{name}"


class Database(_Named):
    """A database in an instance."""

    schema, kind = resource_schema(databases.Database), "database"
    constants = frozendict({"managed": True, "owner": "_rdb_superadmin", "size": "7736467"})


class User(_Named):
    """A database user. The inventory has only a hash of the password."""

    schema, kind = resource_schema(databases.User), "database user"
    unreadable = frozenset({"password"})

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Require ``password``. Whether the real plugin sends its write-only variant is unverified."""
        return [] if "password" in inputs else [Failure("password", "password: required in the lab")]

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        password = planned["password"]
        if not 8 <= len(password) <= 128 or not all(re.search(pattern, password) for pattern in _CHARACTER_CLASSES):
            raise ProviderError("password does not respect constraint: 8 to 128 characters, one of each kind")
        return {"password": _digest(password)}


class Privilege(ScalewayResource):
    """A user's permission on a database. A user without one has no access."""

    schema, kind = resource_schema(databases.Privilege), "privilege"
    references = (("instanceId", "database instance"),)
    replaced_by = frozenset({"instanceId", "region"})
    constants = frozendict({"permissionStatus": "synced"})

    @override
    def new_id(self, planned: Properties) -> str:
        return f"{planned['instanceId']}/{planned['databaseName']}/{planned['userName']}"

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        return {"effectivePermission": planned["permission"]}

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        for kind, name in ((Database.kind, planned["databaseName"]), (User.kind, planned["userName"])):
            if name not in {entry["name"] for entry in dependents(inventory, planned["instanceId"], kind)}:
                raise ProviderError(f"{kind} {name} could not be found")
        return {}


class Secret(ScalewayResource):
    """A secret, which is empty until it has a version."""

    schema, kind = resource_schema(secrets.Secret), "secret"
    replaced_by = frozenset({"projectId", "region", "type"})
    constants = frozendict({"status": "ready"})
    defaults = frozendict({"path": "/", "type": "opaque"})
    enums = ("type",)


class Version(ScalewayResource):
    """A version of a secret."""

    schema, kind = resource_schema(secrets.Version), "secret version"
    references = (("secretId", "secret"),)
    replaced_by = frozenset({"data", "dataWoVersion", "region", "secretId"})
    computed = ("revision",)
    constants = frozendict({"status": "enabled"})
    unreadable = frozenset({"data"})

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Require ``data``. Whether the real plugin sends its write-only variant is unverified."""
        return [] if "data" in inputs else [Failure("data", "data: required in the lab")]

    @override
    def new_id(self, planned: Properties) -> str:
        """Return the secret's id with the next revision number."""
        with self._cloud.transaction() as inventory:
            revisions = [version["revision"] for version in dependents(inventory, planned["secretId"], self.kind)]
        return f"{planned['secretId']}/{max(revisions, default=0) + 1}"

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        return {"revision": int(resource_id.rpartition("/")[2]), "data": _digest(planned["data"])}

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        return {"revision": str(inventory[resource_id]["revision"])}


class Namespace(ScalewayResource):
    """A registry namespace. At Scaleway, its name is unique across all customers."""

    schema, kind = resource_schema(registry.Namespace), "registry namespace"
    replaced_by = frozenset({"name", "projectId", "region"})
    computed = ("endpoint",)

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        return {"endpoint": f"rg.{planned['region']}.scw.cloud/{planned['name']}"}


def _digest(text: str) -> str:
    """Return the hash that the inventory stores instead of a secret."""
    return hashlib.sha256(text.encode()).hexdigest()
