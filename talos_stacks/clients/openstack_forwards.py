"""The port forwards of an OpenStack floating IP (Neutron's extension ``floating-ip-port-forwarding``)."""

from collections.abc import Collection
from dataclasses import dataclass
from http import HTTPStatus
from urllib.parse import urlencode

from talos_stacks.clients.openstack import CloudError, Session, require_success
from talos_stacks.core.ports import PortForward

_REJECTED = {HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT}


class UnusableError(CloudError):
    """The floating IP cannot have port forwards."""


@dataclass(frozen=True)
class ForwardingRule:
    """An existing port forward: its ID, and the ID of the Neutron port that it leads to."""

    id: str
    port: str


class FloatingIp:
    """A floating IP of the project. Methods raise CloudError.

    Other networks may have the same private addresses, so a forward is changed only if it leads into the given subnet.
    """

    def __init__(self, session: Session, address: str) -> None:
        self._session = session
        self._address = address
        self._path = ""

    async def rules(self) -> dict[PortForward, ForwardingRule]:
        """Return the TCP forwards of single ports."""
        response = await self._session.call("network", "GET", await self._rules_path())
        if response.status_code == HTTPStatus.NOT_FOUND:
            raise UnusableError(
                "this cloud does not forward the ports of floating IPs; remove platform.gateway and platform.talosApi,"
                " and run talos-stacks on a server in an existing network (docs/how-to/openstack.md#reach-the-nodes)",
                HTTPStatus.NOT_FOUND,
            )
        rules = {}
        for rule in require_success(response, "list the port forwards").json()["port_forwardings"]:
            if rule["protocol"] == "tcp":
                forward = PortForward(rule["external_port"], rule["internal_ip_address"], rule["internal_port"])
                rules[forward] = ForwardingRule(rule["id"], rule["internal_port_id"])
        return rules

    async def rules_if_usable(self) -> dict[PortForward, ForwardingRule]:
        """Return the forwards. A floating IP that is deleted or attached, or that cannot forward ports, has none."""
        try:
            return await self.rules()
        except UnusableError:
            return {}

    async def open(self, forwards: Collection[PortForward], subnet: str) -> str:
        """Create the missing forwards whose ports exist. Return why one was rejected, or an empty string.

        ``subnet`` is empty if it does not exist yet. A public port that leads to another target is an error.
        """
        rules = await self.rules()
        ports = await self._ports(subnet)
        existing = {forward for forward, rule in rules.items() if ports.get(forward.address) == rule.port}
        missing = set(forwards) - existing
        if taken := {forward.public for forward in missing} & {forward.public for forward in rules}:
            hint = (
                f"delete that entry of `openstack floating ip port forwarding list {self._address}`, which cuts off"
                " any other stack or service that uses it"
            )
            if not subnet:
                hint = "run `talos-stacks recover --talosconfig FILE` if this stack has lost its state"
            raise CloudError(
                f"its port {min(taken)} forwards to another target; set platform.gateway.address to an unused floating"
                f" IP, or {hint}"
            )
        rejection = ""
        for forward in missing:
            if forward.address in ports:
                rejection = await self._create(forward, ports[forward.address]) or rejection
        return rejection

    async def add(self, forward: PortForward, subnet: str) -> bool:
        """Create one forward. Return False if it exists already, or if its port does not."""
        port = (await self._ports(subnet)).get(forward.address)
        return port is not None and not await self._create(forward, port)

    async def close(self, forwards: Collection[PortForward], subnet: str) -> int:
        """Delete these forwards, and return how many existed."""
        ports = await self._ports(subnet)
        count = 0
        for forward, rule in (await self.rules()).items():
            if forward not in forwards or ports.get(forward.address) != rule.port:
                continue
            response = await self._session.call("network", "DELETE", f"{self._path}/{rule.id}")
            if response.status_code != HTTPStatus.NOT_FOUND:  # Neutron deletes a forward with its port.
                require_success(response, "delete a port forward")
            count += 1
        return count

    async def find_subnets(self, name: str, cidr: str) -> set[str]:
        """Return the IDs of the subnets with a name and these addresses, into which forwards could lead."""
        listed = await self._session.get("network", f"/v2.0/subnets?{urlencode({'name': name})}", "list the subnets")
        return {subnet["id"] for subnet in listed["subnets"] if subnet["cidr"] == cidr}

    async def _create(self, forward: PortForward, port: str) -> str:
        rule = {
            "protocol": "tcp",
            "external_port": forward.public,
            "internal_ip_address": forward.address,
            "internal_port": forward.private,
            "internal_port_id": port,
        }
        response = await self._session.call("network", "POST", await self._rules_path(), {"port_forwarding": rule})
        try:
            require_success(response, f"forward a port to {forward.address}")
        except CloudError as error:
            if error.status not in _REJECTED:
                raise
            return str(error)
        return ""

    async def _rules_path(self) -> str:
        if not self._path:
            query = urlencode({"floating_ip_address": self._address})
            found = (await self._session.get("network", f"/v2.0/floatingips?{query}", "list floating IPs"))[
                "floatingips"
            ]
            hint = (
                "create one with `openstack floating ip create`, and set it in platform.gateway.address. If the nodes"
                " already run, their certificates lack it, so run the next update from a server in their network, with"
                " platform.talosApi.open set to false (docs/reference/openstack.md#replace-a-lost-floating-ip)"
            )
            if not found:
                raise UnusableError(f"the project has no such floating IP; {hint}", HTTPStatus.NOT_FOUND)
            if found[0].get("port_id"):
                raise UnusableError(
                    f"it is attached to a port, but port forwards need an unattached floating IP; detach it, or {hint}"
                )
            self._path = f"/v2.0/floatingips/{found[0]['id']}/port_forwardings"
        return self._path

    async def _ports(self, subnet: str) -> dict[str, str]:
        """Return the IDs of a subnet's ports by address."""
        if not subnet:
            return {}
        query = urlencode({"fixed_ips": f"subnet_id={subnet}"})
        ports = {}
        for port in (await self._session.get("network", f"/v2.0/ports?{query}", "list the ports"))["ports"]:
            for fixed in port["fixed_ips"]:
                ports[fixed["ip_address"]] = port["id"]
        return ports
