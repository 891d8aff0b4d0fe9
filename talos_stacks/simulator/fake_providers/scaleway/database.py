"""Managed databases. Only addresses, users and passwords are modeled; no database runs."""

import hashlib
import ipaddress
import re
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.fake_providers.cloud_resource import CloudResource
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.scaleway.network import booked_addresses
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_CHARACTER_CLASSES = (r"\d", r"[a-z]", r"[A-Z]", r"[^a-zA-Z0-9]")
"""The character classes that a password must contain."""
_PORT = 5432


def digest(text: str) -> str:
    """Return the hash that the inventory stores instead of a secret."""
    return hashlib.sha256(text.encode()).hexdigest()


class Instance(CloudResource):
    """A PostgreSQL instance in a private network."""

    schema, kind = package.DATABASE_INSTANCE, "database instance"
    references = (("privateNetwork.pnId", "private network"),)
    replaced_by = frozenset({"initSettings", "privateNetwork", "projectId", "region", "snapshotId", "userName"})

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

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Keep the instance's address unless its network changes."""
        planned, before = await super().plan(state, inputs), get(state, "privateNetwork", default={})
        computed = before if before.get("pnId") == planned["privateNetwork"]["pnId"] else {"ip": UNKNOWN, "port": _PORT}
        return {**planned, "privateNetwork": {**computed, **planned["privateNetwork"]}}

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Allocate the requested address, or else the lowest free one, as in the provider's recordings."""
        endpoint = planned["privateNetwork"]
        if endpoint["ip"] is UNKNOWN:
            endpoint["ip"] = _allocate_address(
                endpoint, booked_addresses(endpoint["pnId"], inventory, resource_id), inventory
            )
        return {"address": endpoint["ip"]}


def _allocate_address(endpoint: Properties, taken: set[str], inventory: Inventory) -> str:
    if requested := str(endpoint.get("ipNet") or "").partition("/")[0]:
        if requested in taken:
            raise ProviderError(f"address {requested} is already booked")
        return requested
    hosts = list(ipaddress.ip_network(inventory[endpoint["pnId"]]["cidr"]))[2:-2]
    return next(str(host) for host in hosts if str(host) not in taken)


class _Named(CloudResource):
    """A resource whose name is unique within a database instance."""

    references = (("instanceId", "database instance"),)
    replaced_by = frozenset({"instanceId", "name", "region"})

    def new_id(self, planned: Properties) -> str:
        """Derive the id from the instance and the name. Raises ProviderError if it exists."""
        resource_id = f"{planned['instanceId']}/{self.kind}/{planned['name']}"
        if self._cloud.exists(resource_id):
            raise ProviderError(f"{self.kind} {planned['name']} already exists")
        return resource_id


class Database(_Named):
    """A database in an instance."""

    schema, kind = package.DATABASE, "database"


class User(_Named):
    """A database user. The inventory has only a hash of the password."""

    schema, kind = package.DATABASE_USER, "database user"

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Require ``password``. Whether the real plugin sends its write-only variant is unverified."""
        return [] if "password" in inputs else [Failure("password", "password: required in the lab")]

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject a password that is too simple."""
        password = planned["password"]
        if not 8 <= len(password) <= 128 or not all(re.search(pattern, password) for pattern in _CHARACTER_CLASSES):
            raise ProviderError("password does not respect constraint: 8 to 128 characters, one of each kind")
        return {"password": digest(password)}


class Privilege(CloudResource):
    """A user's permission on a database. A user without one has no access."""

    schema, kind = package.PRIVILEGE, "privilege"
    references = (("instanceId", "database instance"),)
    replaced_by = frozenset({"instanceId", "region"})

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject a missing user or database."""
        for kind, name in ((Database.kind, planned["databaseName"]), (User.kind, planned["userName"])):
            if name not in {entry["name"] for entry in dependents(inventory, planned["instanceId"], kind)}:
                raise ProviderError(f"{kind} {name} could not be found")
        return {}
