"""The foundation's managed PostgreSQL database, with its user and password."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import pulumi
from pulumiverse_scaleway import databases, secrets

from talos_stacks.core import tokens
from talos_stacks.state import StateResource
from talos_stacks.topology.platforms.scaleway import foundation

from ..nodes.scaleway.provider import Locality
from ..runtime.unknown import unknown_in_preview


@dataclass(frozen=True)
class DatabaseArgs:
    """The arguments of ``Database``."""

    settings: foundation.Foundation
    locality: Locality
    network: pulumi.Input[str]
    password_provider: pulumi.ProviderResource
    """The talos-lifecycle provider that generates passwords."""
    reservations: Sequence[pulumi.Resource] = ()
    """The addresses to reserve first. Scaleway gives a database without an address the lowest free one."""
    deployed: StateResource | None = None
    """The instance in the state."""


class Password(pulumi.CustomResource):
    """A talos-lifecycle resource that generates a password once per version and stores it only in the state."""

    value: pulumi.Output[str]

    def __init__(self, name: str, version: int, opts: pulumi.ResourceOptions) -> None:
        secret = pulumi.ResourceOptions(additional_secret_outputs=["value"])
        properties = {"version": version, "value": None}
        super().__init__(tokens.PASSWORD, name, properties, pulumi.ResourceOptions.merge(opts, secret))


class Database(pulumi.ComponentResource):
    """A new or existing PostgreSQL instance, with a database, its user and a secret that holds the password.

    A new password is written to the state first, then to the user, then to the secret. Readers therefore never get a
    password that the database does not have yet, and an interrupted update resumes with the same one. The last resource
    is protected and depends on the others, so none of them can be destroyed.
    """

    outputs: dict[str, Any]
    """The values of ``foundation.DatabaseOutput``."""
    last_resource: pulumi.Resource
    """The resource that depends on all the others."""

    def __init__(self, name: str, args: DatabaseArgs, opts: pulumi.ResourceOptions) -> None:
        """``opts`` must hold the Scaleway provider."""
        super().__init__(tokens.DATABASE, name, None, pulumi.ResourceOptions(parent=opts.parent))
        assert args.settings.database  # noqa: S101 - only created for a foundation with a database
        self._args, self._settings, self._region = args, args.settings.database, args.locality.region
        self._child = pulumi.ResourceOptions(parent=self, provider=opts.provider)
        instance, secret = self._instance(), self._secret_id()
        self.last_resource = self._privilege(instance, self._user(instance, secret))
        endpoint = unknown_in_preview(instance.private_network, self._gets_new_endpoint)
        self.outputs = {
            "address": endpoint.apply(lambda network: network.ip if network else None),
            "port": endpoint.apply(lambda network: network.port if network else None),
            "name": self._settings.name,
            "user": self._settings.user,
            "secret": secret,
        }
        self.register_outputs({})

    def _instance(self) -> databases.Instance:
        """Return the instance. It has no load balancer, so it is reachable only from the private network."""
        settings, args, locality = self._settings, self._args, self._args.locality
        if settings.id:
            return databases.Instance.get("instance", locality.regional(settings.id), opts=self._child)
        volume, backups = settings.volume, settings.backups
        return databases.Instance(
            "instance",
            name=args.settings.name,
            engine=f"PostgreSQL-{settings.postgresql}",
            node_type=settings.type,
            is_ha_cluster=settings.high_availability,
            private_network=databases.InstancePrivateNetworkArgs(pn_id=args.network, **self._address_args()),
            volume_type=f"sbs_{volume.iops // 1000}k" if volume else "lssd",
            volume_size_in_gb=volume.size if volume else None,
            backup_schedule_frequency=backups.every,
            backup_schedule_retention=backups.keep,
            project_id=locality.project,
            region=locality.region,
            opts=self._options(protect=True, depends_on=[] if settings.address else [*args.reservations]),
        )

    def _gets_new_endpoint(self, planned: databases.outputs.InstancePrivateNetwork | None) -> bool:
        """The provider changes the endpoint in place, and previews its old address (rdb/instance.go)."""
        old = self._args.deployed.input("privateNetwork") if self._args.deployed else None
        if self._settings.id or not old or not planned:
            return False
        old_address = None if old.get("enableIpam") else old.get("ipNet")
        is_same_network = str(planned.pn_id).rpartition("/")[2] == str(old.get("pnId")).rpartition("/")[2]
        return old_address != self._address_args().get("ip_net") or not is_same_network

    def _address_args(self) -> dict[str, Any]:
        address, network = self._settings.address, self._args.settings.network
        assert network  # noqa: S101 - validation requires a network for a database
        return {"ip_net": f"{address}/{network.subnet.prefixlen}"} if address else {"enable_ipam": True}

    def _secret_id(self) -> pulumi.Output[str]:
        locality, existing_id = self._args.locality, self._settings.password.secret
        if existing_id:
            return pulumi.Output.from_input(locality.regional(existing_id))
        name = f"{self._args.settings.name}-database-password"
        return secrets.Secret(
            "password", name=name, project_id=locality.project, region=locality.region, opts=self._child
        ).id

    def _user(self, instance: databases.Instance, secret: pulumi.Output[str]) -> list[pulumi.Resource]:
        """Set the user's password, then store it in the secret. Return the user and the secret version."""
        name, options = self._settings.user, pulumi.ResourceOptions(parent=self, provider=self._args.password_provider)
        password = Password("password", self._settings.password.version, options).value
        user = databases.User(
            name, instance_id=instance.id, name=name, password=password, region=self._region, opts=self._child
        )
        after = self._options(depends_on=[user])
        return [user, secrets.Version("password", secret_id=secret, data=password, region=self._region, opts=after)]

    def _privilege(self, instance: databases.Instance, after: list[pulumi.Resource]) -> databases.Privilege:
        """Create the database and grant the user access to it. A user has no access by default."""
        name, user, region = self._settings.name, self._settings.user, self._region
        protected = self._options(protect=True)
        database = databases.Database(name, instance_id=instance.id, name=name, region=region, opts=protected)
        return databases.Privilege(
            user,
            instance_id=instance.id,
            database_name=database.name,
            user_name=user,
            permission="all",
            region=region,
            opts=self._options(protect=True, depends_on=after),
        )

    def _options(self, **options: Any) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions.merge(self._child, pulumi.ResourceOptions(**options))
