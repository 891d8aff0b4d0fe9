"""A load balancer as far as it has addresses: the one of the lab itself carries the connections."""

from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Things
from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.openstack import package
from talos_stacks.simulator.fake_providers.openstack.network import take
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties

_NO_REPLACEMENT = frozenset({"adminStateUp", "name", "tags"})


class LoadBalancer(Thing):
    """A load balancer, whose address is on a port of its own with the same id."""

    schema, kind = package.BALANCER, "port"
    needs = (
        ("vipSubnetId", "subnet"),
        ("securityGroupIds.*", "security group"),
    )
    replaced_by = frozenset(package.BALANCER.inputs) - _NO_REPLACEMENT - {"securityGroupIds", "vipQosPolicyId"}
    computed = ("vipPortId",)

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Take the address."""
        return take(planned["vipAddress"], planned["vipSubnetId"], identity, things)

    def outputs(self, identity: str, planned: Properties) -> Properties:
        """Tell the port."""
        return {"vipPortId": identity}


class Listener(Thing):
    """A port that a load balancer listens at."""

    schema, kind = package.LISTENER, "listener"
    needs = (("loadbalancerId", "port"),)
    replaced_by = frozenset({"loadbalancerId", "protocol", "protocolPort", "region", "tenantId"})


class Pool(Thing):
    """The servers behind a listener."""

    schema, kind = package.POOL, "pool"
    needs = (
        ("listenerId", "listener"),
        ("loadbalancerId", "port"),
    )
    replaced_by = frozenset({"listenerId", "loadbalancerId", "protocol", "region", "tenantId"})


class Monitor(Thing):
    """How a pool knows which of its members work."""

    schema, kind = package.MONITOR, "monitor"
    needs = (("poolId", "pool"),)
    replaced_by = frozenset({"poolId", "region", "tenantId", "type"})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Refuse a question that is asked again before its answer is late."""
        late = inputs["timeout"] > inputs["delay"]
        return [Failure("timeout", "timeout: must be no longer than delay")] if late else []


class Member(Thing):
    """A server of a pool."""

    schema, kind = package.MEMBER, "member"
    needs = (
        ("poolId", "pool"),
        ("subnetId", "subnet"),
    )
    replaced_by = frozenset({"address", "poolId", "protocolPort", "region", "subnetId", "tenantId"})

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Refuse a member twice."""
        member = [planned[key] for key in ("poolId", "address", "protocolPort")]
        if any(each.get("member") == member for other, each in things.items() if other != identity):
            raise ProviderError(f"another member on this pool is already using {planned['address']}")
        return {"member": member}
