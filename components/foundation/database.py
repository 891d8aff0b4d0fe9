"""PostgreSQL in a private network, and who may use it."""

from dataclasses import dataclass
from typing import Any

import pulumi
from pulumiverse_scaleway import databases, secrets

from talos_stacks.topology.platforms.scaleway import foundation

from ..nodes.scaleway.provider import Place
from ..resources.node import PACKAGE


@dataclass(frozen=True)
class DatabaseArgs:
    """``network`` is the private network; ``keeper`` the provider that passwords are made by."""

    wanted: foundation.Foundation
    place: Place
    network: pulumi.Input[str]
    keeper: pulumi.ProviderResource


class Password(pulumi.CustomResource):
    """A password that is made once for each version: a resource of this project's own provider."""

    value: pulumi.Output[str]

    def __init__(self, name: str, version: int, opts: pulumi.ResourceOptions) -> None:
        """Make it on record alone: nobody has it yet."""
        secret = pulumi.ResourceOptions(additional_secret_outputs=["value"])
        properties = {"version": version, "value": None}
        super().__init__(f"{PACKAGE}:index:Password", name, properties, pulumi.ResourceOptions.merge(opts, secret))


class Database(pulumi.ComponentResource):
    """Owns an instance of PostgreSQL, or uses one, with a database, its user, and the secret that has the password.

    Another password is on record first, then the user's, and then in the secret: readers never get one that the
    database refuses, and a run that was killed in between goes on with the same. All of it is protected: what the
    last part depends on stays with it.
    """

    told: dict[str, Any]
    """What ``foundation.DatabaseOutput`` of the topology has."""
    last: pulumi.Resource
    """It depends on everything else here."""

    def __init__(self, name: str, args: DatabaseArgs, opts: pulumi.ResourceOptions) -> None:
        """Make everything that is not there; ``opts`` have the provider."""
        super().__init__("talos-stacks:scaleway:Database", name, None, pulumi.ResourceOptions(parent=opts.parent))
        assert args.wanted.database  # noqa: S101 - it is made where there is one
        self._args, self._wanted, self._region = args, args.wanted.database, args.place.region
        self._child = pulumi.ResourceOptions(parent=self, provider=opts.provider)
        instance, secret = self._instance(), self._secret()
        self.last = self._privilege(instance, self._user(instance, secret))
        endpoint = instance.private_network
        self.told = {
            "address": endpoint.apply(lambda found: found.ip if found else None),
            "port": endpoint.apply(lambda found: found.port if found else None),
            "name": self._wanted.name,
            "user": self._wanted.user,
            "secret": secret,
        }
        self.register_outputs({})

    def _instance(self) -> databases.Instance:
        """Without a load balancer it is reached from the private network alone."""
        wanted, args, place = self._wanted, self._args, self._args.place
        if wanted.id:
            return databases.Instance.get("instance", place.regional(wanted.id), opts=self._child)
        volume, backups = wanted.volume, wanted.backups
        return databases.Instance(
            "instance",
            name=args.wanted.name,
            engine=f"PostgreSQL-{wanted.postgresql}",
            node_type=wanted.type,
            is_ha_cluster=wanted.high_availability,
            private_network=databases.InstancePrivateNetworkArgs(pn_id=args.network, **self._address()),
            volume_type=f"sbs_{volume.iops // 1000}k" if volume else "lssd",
            volume_size_in_gb=volume.size if volume else None,
            backup_schedule_frequency=backups.every,
            backup_schedule_retention=backups.keep,
            project_id=place.project,
            region=place.region,
            opts=self._with(protect=True),
        )

    def _address(self) -> dict[str, Any]:
        address, network = self._wanted.address, self._args.wanted.network
        assert network  # noqa: S101 - a rule of the foundation wants one
        return {"ip_net": f"{address}/{network.subnet.prefixlen}"} if address else {"enable_ipam": True}

    def _secret(self) -> pulumi.Output[str]:
        """Return the id of the secret that gets the password."""
        place, given = self._args.place, self._wanted.password.secret
        if given:
            return pulumi.Output.from_input(place.regional(given))
        name = f"{self._args.wanted.name}-database-password"
        return secrets.Secret("password", name=name, project_id=place.project, region=place.region, opts=self._child).id

    def _user(self, instance: databases.Instance, secret: pulumi.Output[str]) -> pulumi.Resource:
        """Give the password to the user and then to the secret; return what the secret has."""
        name, keeper = self._wanted.user, pulumi.ResourceOptions(parent=self, provider=self._args.keeper)
        password = Password("password", self._wanted.password.version, keeper).value
        user = databases.User(
            name, instance_id=instance.id, name=name, password=password, region=self._region, opts=self._child
        )
        after = self._with(depends_on=[user])
        return secrets.Version("password", secret_id=secret, data=password, region=self._region, opts=after)

    def _privilege(self, instance: databases.Instance, after: pulumi.Resource) -> databases.Privilege:
        """Let the user into a database, without which it can do nothing."""
        name, user, region = self._wanted.name, self._wanted.user, self._region
        kept = self._with(protect=True)
        database = databases.Database(name, instance_id=instance.id, name=name, region=region, opts=kept)
        return databases.Privilege(
            user,
            instance_id=instance.id,
            database_name=database.name,
            user_name=user,
            permission="all",
            region=region,
            opts=self._with(protect=True, depends_on=[after]),
        )

    def _with(self, **options: Any) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions.merge(self._child, pulumi.ResourceOptions(**options))
