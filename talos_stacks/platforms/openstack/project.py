"""An OpenStack project: what a stack wants there, what it already has, and whether the quota allows the rest."""

from collections import Counter
from collections.abc import AsyncIterator, Iterator, Mapping
from typing import Any

from talos_stacks.clients.openstack import Session, quotas
from talos_stacks.core.concurrency import Once
from talos_stacks.findings import Finding
from talos_stacks.machineconfig.ingress import security_group_rules
from talos_stacks.platforms.checks import Access, Checks, problem
from talos_stacks.platforms.openstack.checks import exceeds_quota, server_usage, volume_usage
from talos_stacks.topology import OpenStackNode, OpenStackSettings, Topology
from talos_stacks.topology.platforms.openstack.settings import BootVolume, DataVolume

_EGRESS_RULES = 2
"""The rules that Neutron adds to each new security group."""
_HINT = "free some, ask for a larger quota, or make the cluster smaller"
_ENOUGH = "enough for what the next update adds"


class Project:
    """A project that ``session`` is logged in to. Methods raise CloudError."""

    def __init__(
        self, session: Session, project_id: str, topology: Topology, settings: OpenStackSettings, access: Access
    ) -> None:
        self.session, self.id, self.topology, self.settings = session, project_id, topology, settings
        self._access, self._servers = access, access.deployed("openstack", "Instance")
        self.cilium = access.cilium
        self.flavors = Once(session.flavors)
        self.nodes = [node for node in topology.nodes if isinstance(node, OpenStackNode)]
        self.new_nodes = [node for node in self.nodes if node.name not in self._servers and not node.adopt]

    def deployed(self, kind: str) -> Mapping[str, Mapping[str, Any]]:
        return self._access.deployed("openstack", kind)

    def flavor_of(self, node: OpenStackNode) -> str | None:
        return self._servers.get(node.name, {}).get("flavorName")

    def new_volumes(self) -> Iterator[tuple[int, BootVolume | DataVolume]]:
        """Yield the volumes that the next update creates or grows, each after its current size."""
        yield from ((0, boot) for node in self.new_nodes if (boot := self.settings.boot_volume_of(node)))
        deployed = self.deployed("Volume")
        for node in self.nodes:
            for name, volume in node.kept_volumes.items():
                current = int(deployed.get(f"{node.name}-{name}", {}).get("size", 0))
                if not volume.adopt and volume.size > current:
                    yield current, volume


def quota_checks(project: Project) -> Checks:
    checks = {"compute quota": (_check_compute(project), _ENOUGH), "network quota": (_check_network(project), _ENOUGH)}
    if any(project.new_volumes()):
        checks["volume quota"] = (_check_volumes(project), _ENOUGH)
    if project.settings.load_balancer and not project.deployed("LoadBalancer"):
        checks["load balancer quota"] = (_check_load_balancer(project), _ENOUGH)
    return checks


async def _check_compute(project: Project) -> AsyncIterator[Finding]:
    flavors, roles = await project.flavors(), Counter(node.role for node in project.nodes)
    new_groups = roles.keys() - project.deployed("ServerGroup").keys()
    needed = Counter({"servers": len(project.new_nodes), "server groups": len(new_groups)})
    for node in project.nodes:
        wanted, current = flavors.get(node.flavor), flavors.get(project.flavor_of(node) or "")
        if wanted and (current or node in project.new_nodes):
            needed += server_usage(wanted) - server_usage(current)
    limits = await project.session.limits("compute")
    for finding in _compare_limits(needed, limits):
        yield finding
    for role in dict.fromkeys(node.role for node in project.new_nodes):
        if 0 <= (most := limits.get("maxServerGroupMembers", -1)) < roles[role]:
            message = f"a server group can have {most} servers, and the role {role} has {roles[role]}"
            yield problem(message, "ask for a larger quota of server_group_members")


async def _check_volumes(project: Project) -> AsyncIterator[Finding]:
    needed = Counter[str]()
    for current_size, volume in project.new_volumes():
        needed += volume_usage(volume.size) - volume_usage(current_size)
    for finding in _compare_limits(needed, await project.session.limits(project.session.volume_service)):
        yield finding


async def _check_network(project: Project) -> AsyncIterator[Finding]:
    topology, settings = project.topology, project.settings
    networks, subnets = (0, 0) if settings.network else (1, len(topology.network.nodes))
    ports = sum(not node.port for node in project.nodes) + bool(topology.network.vip and not settings.vip_port)
    groups = {node.machine_type: node for node in project.nodes if settings.has_security_groups}
    rules = sum(
        len(security_group_rules(topology, node, routes_pods=settings.routes_pods, cilium=project.cilium))
        + _EGRESS_RULES
        for node in groups.values()
    )
    wanted = {
        "network": (networks, ("Network",)),
        "router": (networks, ("Router",)),
        "subnet": (subnets, ("Subnet",)),
        "security_group": (len(groups), ("SecGroup",)),
        "security_group_rule": (rules - _EGRESS_RULES * len(project.deployed("SecGroup")), ("SecGroupRule",)),
        "port": (ports + subnets + settings.load_balancer, ("Port", "RouterInterface", "LoadBalancer")),
    }
    quota = (await project.session.get("network", f"/v2.0/quotas/{project.id}/details", "show the quota"))["quota"]
    for name, (count, kinds) in wanted.items():
        needed, entry = count - sum(len(project.deployed(kind)) for kind in kinds), quota[name]
        for finding in _compare(f"{name.replace('_', ' ')}s", needed, entry["limit"], entry["used"]):
            yield finding


async def _check_load_balancer(project: Project) -> AsyncIterator[Finding]:
    get = project.session.get
    quota = (await get("load-balancer", f"/v2.0/lbaas/quotas/{project.id}", "show the quota"))["quota"]
    listed = await get("load-balancer", f"/v2.0/lbaas/loadbalancers?project_id={project.id}", "list load balancers")
    for finding in _compare("load balancers", 1, quota["load_balancer"], len(listed["loadbalancers"])):
        yield finding


def _compare_limits(needed: Counter[str], limits: dict[str, int]) -> Iterator[Finding]:
    for what, count in needed.items():
        yield from _compare(what, count, *quotas(limits)[what])


def _compare(what: str, needed: int, limit: int, used: int) -> Iterator[Finding]:
    if exceeds_quota(needed, limit, used):
        yield problem(f"{what}: the update adds {needed}, but {used} of {limit} are in use", _HINT)
