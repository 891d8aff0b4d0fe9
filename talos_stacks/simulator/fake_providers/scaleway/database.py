"""Databases as far as they have an address, users and passwords: nothing answers at that address."""

import hashlib
import ipaddress
import re
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Things, users
from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.scaleway.network import booked
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_KINDS = (r"\d", r"[a-z]", r"[A-Z]", r"[^a-zA-Z0-9]")
"""Of the characters in a password."""
_PORT = 5432


def digest(text: str) -> str:
    """Return what the lab remembers of a password."""
    return hashlib.sha256(text.encode()).hexdigest()


class Instance(Thing):
    """An instance of PostgreSQL in a private network."""

    schema, kind = package.DATABASE_INSTANCE, "database instance"
    needs = (("privateNetwork.pnId", "private network"),)
    replaced_by = frozenset({"initSettings", "privateNetwork", "projectId", "region", "snapshotId", "userName"})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Refuse one that anybody reaches, which is the default, and what the provider refuses."""
        endpoint, found = inputs.get("privateNetwork"), []
        if not endpoint or "loadBalancer" in inputs:
            found.append(Failure("privateNetwork", "privateNetwork: the lab knows instances with that endpoint alone"))
        elif bool(endpoint.get("ipNet")) == bool(endpoint.get("enableIpam")):
            found.append(Failure("privateNetwork", "privateNetwork: give ipNet or enableIpam"))
        size, local = inputs.get("volumeSizeInGb"), inputs.get("volumeType", "lssd") == "lssd"
        if size and (local or size % 5):
            found.append(Failure("volumeSizeInGb", "volumeSizeInGb: is a multiple of 5, and not for lssd"))
        return found

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Keep the address that it has as long as the network is the same."""
        planned, before = await super().plan(state, inputs), get(state, "privateNetwork", default={})
        kept = before if before.get("pnId") == planned["privateNetwork"]["pnId"] else {"ip": UNKNOWN, "port": _PORT}
        return {**planned, "privateNetwork": {**kept, **planned["privateNetwork"]}}

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Take an address: the one that is wanted, else the last that is free."""
        endpoint = planned["privateNetwork"]
        if endpoint["ip"] is UNKNOWN:
            endpoint["ip"] = _address(endpoint, booked(endpoint["pnId"], things, identity), things)
        return {"address": endpoint["ip"]}


def _address(endpoint: Properties, taken: set[str], things: Things) -> str:
    if wanted := str(endpoint.get("ipNet") or "").partition("/")[0]:
        if wanted in taken:
            raise ProviderError(f"address {wanted} is already booked")
        return wanted
    hosts = list(ipaddress.ip_network(things[endpoint["pnId"]]["cidr"]))[2:-2]
    return next(str(each) for each in reversed(hosts) if str(each) not in taken)


class _Named(Thing):
    """What has a name of its own in an instance."""

    needs = (("instanceId", "database instance"),)
    replaced_by = frozenset({"instanceId", "name", "region"})

    def identify(self, planned: Properties) -> str:
        """Return where it is; raise where there is one already."""
        identity = f"{planned['instanceId']}/{self.kind}/{planned['name']}"
        if self._cloud.holds(identity):
            raise ProviderError(f"{self.kind} {planned['name']} already exists")
        return identity


class Database(_Named):
    """A database in an instance."""

    schema, kind = package.DATABASE, "database"


class User(_Named):
    """A user of an instance. The lab keeps a digest of the password alone."""

    schema, kind = package.DATABASE_USER, "database user"

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Want a password that the state has: of the others it is not known whether the plugin sends them."""
        return [] if "password" in inputs else [Failure("password", "password: the lab knows users with one")]

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Refuse a password that is too simple."""
        password = planned["password"]
        if not 8 <= len(password) <= 128 or not all(re.search(each, password) for each in _KINDS):
            raise ProviderError("password does not respect constraint: 8 to 128 characters, one of each kind")
        return {"password": digest(password)}


class Privilege(Thing):
    """What a user may do in a database: nothing without one."""

    schema, kind = package.PRIVILEGE, "privilege"
    needs = (("instanceId", "database instance"),)
    replaced_by = frozenset({"instanceId", "region"})

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Refuse a user or a database that is not there."""
        for kind, name in ((Database.kind, planned["databaseName"]), (User.kind, planned["userName"])):
            if name not in {each["name"] for each in users(things, planned["instanceId"], kind)}:
                raise ProviderError(f"{kind} {name} could not be found")
        return {}
