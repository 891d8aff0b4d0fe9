"""The port forwards of an OpenStack stack. Only those to configured nodes may stay open after an update."""

import contextlib
from collections.abc import Collection, Iterator
from typing import cast, override

from talos_stacks.clients.openstack import CloudError, FloatingIp
from talos_stacks.core.ports import KUBERNETES_API_PORT, TALOS_API_PORT, PortForward
from talos_stacks.machineconfig.ingress import security_group_rules
from talos_stacks.platforms.clients import openstack_login, platform_client
from talos_stacks.platforms.gateway import Gateway, PortForwardError, StateSource, as_forwards
from talos_stacks.state import StateIndex
from talos_stacks.topology import OpenStackSettings, Topology
from talos_stacks.topology.node import PortForwardMode
from talos_stacks.topology.platforms.openstack import PROVIDER
from talos_stacks.topology.port_forwards import obsolete_ports

_EVERYONE = "0.0.0.0/0"


def _floating_ip(settings: OpenStackSettings, secret: str, state: StateIndex) -> FloatingIp:
    session = platform_client(openstack_login(settings, secret), state)
    return FloatingIp(session, str(settings.gateway_addresses[0]))


@contextlib.contextmanager
def _translate_errors(settings: OpenStackSettings) -> Iterator[None]:
    try:
        yield
    except CloudError as error:
        message = f"platform.gateway.address: {settings.gateway_addresses[0]}: {error}"
        raise PortForwardError(message, is_permanent=error.is_permanent) from error


def _deployed_subnet(state: StateIndex) -> str:
    """Return the ID of the subnet that the stack has created, or ""."""
    subnet = state.of_package(PROVIDER.package).existing("Subnet").get("subnet")
    return str(subnet.id or "") if subnet else ""


def _public_ports(topology: Topology) -> set[int | None]:
    """Return the first port of each security group rule with which the stack file admits everyone."""
    ports: set[int | None] = set()
    for node in {node.machine_type: node for node in topology.nodes}.values():
        rules = security_group_rules(topology, node, routes_pods=False)
        ports.update(rule.ports[0] for rule in rules if rule.subnet == _EVERYONE)
    return ports


class OpenStackGateway(Gateway):
    """Opens and closes the forwards into one stack's subnet. Methods raise CloudError."""

    secret_name = "openstackSecret"  # noqa: S105 - the name of a config key
    audience = "THE NETWORKS IN firewall.talosApi"
    closed_message = "closed the port forwards of {stack} that only an update needs"

    def __init__(self, topology: Topology, secret: str, state: StateIndex, read_state: StateSource) -> None:
        super().__init__(topology, secret, state, read_state)
        self._restricted_ports = {TALOS_API_PORT, KUBERNETES_API_PORT} - _public_ports(topology)
        self._obsolete = set(as_forwards(obsolete_ports(topology)))
        self._kept: set[PortForward] = set()
        self._settings = settings = cast(OpenStackSettings, topology.platform)
        self._floating_ip = _floating_ip(settings, secret, state)
        self._subnet = settings.network.subnet if settings.network else _deployed_subnet(state)
        self._name = topology.name
        self._cidr = next(str(network) for network in topology.network.nodes if network.version == 4)
        self._other_subnets: set[str] | None = None

    @classmethod
    @override
    def has_unmanaged_forwards(cls, topology: Topology, modes: Collection[PortForwardMode]) -> bool:
        """Return whether the stack has a gateway. Pulumi manages its forwards in no mode."""
        return cast(OpenStackSettings, topology.platform).gateway is not None

    @classmethod
    @override
    async def open_since(cls, topology: Topology, secret: str, state: StateIndex) -> dict[PortForward, str]:
        """Return the forwards, without times. Raises PortForwardError."""
        settings = cast(OpenStackSettings, topology.platform)
        if settings.gateway is None:
            return {}
        with _translate_errors(settings):
            forwards = await _floating_ip(settings, secret, state).rules()
        return dict.fromkeys(forwards, "")

    @staticmethod
    @override
    def is_exposing(forward: PortForward) -> bool:
        """Return whether the forward leads to the Talos API. Security groups decide about the other ports."""
        return forward.private == TALOS_API_PORT

    @override
    async def forwards(self) -> set[PortForward]:
        """Return the forwards of the floating IP. ``open`` reports one that is unusable."""
        return set(await self._floating_ip.rules_if_usable())

    @override
    async def add(self, forward: PortForward) -> bool:
        """Create one forward into the subnet, and return whether Neutron has accepted it."""
        return await self._floating_ip.add(forward, await self._find_subnet())

    @override
    async def remove(self, forwards: Collection[PortForward]) -> None:
        """Delete these forwards, if they lead into the subnet."""
        await self._floating_ip.close(forwards, self._subnet)

    @override
    def translate_errors(self) -> contextlib.AbstractContextManager[None]:
        return _translate_errors(self._settings)

    @override
    async def open(self, forwards: Collection[PortForward]) -> str:
        """Create the missing forwards. Return why one was rejected, or an empty string."""
        if not self._settings.port_forward_mode:
            return ""
        subnet = await self._find_subnet()
        if self._obsolete and subnet:
            await self._floating_ip.close(self._obsolete, subnet)
            self._obsolete = set()
        if rule := await self._find_open_rule():
            await self._floating_ip.open((), subnet)  # reports an unusable floating IP
            return (
                "the port forwards stay closed until an update has deleted a security group rule that admits everyone;"
                f" if it fails before that, run `openstack security group rule delete {rule}`, and `up --refresh`"
            )
        return await self._floating_ip.open(forwards, subnet)

    @override
    async def keep_existing(self) -> None:
        """With ``open: true``, let ``close`` leave the forwards that exist now. A lost state knows no node."""
        if self._settings.port_forward_mode is True:
            self._kept = set(await self._floating_ip.rules())

    @override
    async def close(self, forwards: Collection[PortForward]) -> int:
        """Delete the forwards that must not outlast an update, and return how many existed."""
        if self._settings.port_forward_mode is True and not await self._find_open_rule():
            forwards = set(await self._unprotected(forwards)) - self._kept
        else:
            forwards = {*forwards, *self._obsolete}
        # Unless `open` has run, no update of this process can have created a subnet.
        subnet = self._subnet if self._other_subnets is None else await self._find_subnet()
        return await self._floating_ip.close(forwards, subnet) if subnet else 0

    async def _find_open_rule(self) -> str:
        """Return the ID of a rule from before the stack's firewall that still admits everyone to an API, or ""."""
        if not self._restricted_ports:
            return ""
        for rule in (await self._read_state()).of_package(PROVIDER.package).existing("SecGroupRule").values():
            if rule.input("portRangeMin") in self._restricted_ports and rule.input("remoteIpPrefix") == _EVERYONE:
                return str(rule.id)
        self._restricted_ports = set()  # No update of this stack file adds such a rule.
        return ""

    async def _find_subnet(self) -> str:
        """Return the ID of the nodes' subnet, or "" until the first update has created it.

        A backend need not show a running update in the state, so this asks Neutron. The first call precedes the update.
        A subnet that it finds is therefore another stack's, although it has the same name and addresses.
        """
        if self._subnet:
            return self._subnet
        found = await self._floating_ip.find_subnets(self._name, self._cidr)
        if self._other_subnets is None:
            self._other_subnets = found
        new = found - self._other_subnets
        if len(new) == 1:
            self._subnet = new.pop()
        elif new:  # A copy of the stack is being created at the same time.
            self._subnet = _deployed_subnet(await self._read_state())
        return self._subnet
