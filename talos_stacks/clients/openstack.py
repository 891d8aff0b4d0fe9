"""A minimal OpenStack client: Keystone, requests to the services in its catalog, and port forwards."""

import contextlib
import json
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any
from urllib.parse import urlencode

import httpx

from talos_stacks.clients.http_clients import async_client, provider_verification
from talos_stacks.clients.rejected_logins import describe_rejection, find_rejection, record_rejection
from talos_stacks.core.ports import PortForward
from talos_stacks.core.secrets.masking import masked_line

_TIMEOUT = 20.0  # seconds, for each request
_MAX_MESSAGE = 300  # characters
_DELETED_CREDENTIAL = "Could not find Application Credential"
"""Keystone sends this with the status 404, like the answer to a wrong URL."""
_LIMIT_KEYS = {
    "servers": ("maxTotalInstances", "totalInstancesUsed"),
    "cores": ("maxTotalCores", "totalCoresUsed"),
    "MiB of memory": ("maxTotalRAMSize", "totalRAMUsed"),
    "server groups": ("maxServerGroups", "totalServerGroupsUsed"),
    "volumes": ("maxTotalVolumes", "totalVolumesUsed"),
    "GiB of volumes": ("maxTotalVolumeGigabytes", "totalGigabytesUsed"),
}
"""The keys of the limit and of the usage in the ``limits`` of Nova and Cinder."""


class CloudError(Exception):
    """A failed OpenStack request. The message contains no secrets. ``status`` is None without an error response."""

    def __init__(self, message: str, status: int | None = None) -> None:
        super().__init__(message)
        self.status = status

    @property
    def is_permanent(self) -> bool:
        """Whether a retry cannot help. Repeating a rejected login can also lock the account."""
        return self.status in {HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND}


@dataclass(frozen=True)
class Cloud:
    """An OpenStack region, the credentials for it, and the IDs of the cluster's resources there.

    Attributes:
        auth: The Keystone ``auth`` object, including its secret.
        subnet: The ID of the nodes' subnet, or empty.
        ports: The IDs of the Neutron ports that nodes take over, by address.
        pool: The ID of the load balancer pool that has the control planes as members, or empty.
    """

    auth_url: str
    region: str
    insecure: bool
    auth: Mapping[str, Any] = field(repr=False)
    subnet: str = ""
    ports: Mapping[str, str] = frozendict()
    pool: str = ""

    @classmethod
    def of(cls, text: str) -> Cloud:
        """Parse the JSON from the provider's configuration. Its keys are the field names."""
        return cls(**json.loads(text))


def credential_auth(credential_id: str, secret: str) -> dict[str, Any]:
    credential = {"id": credential_id, "secret": secret}
    return {"identity": {"methods": ["application_credential"], "application_credential": credential}}


def password_auth(user: str, project: str, domain: str, password: str) -> dict[str, Any]:
    """Return the Keystone ``auth`` object for a user and a project in the same domain."""
    identity = {"user": {"name": user, "domain": {"name": domain}, "password": password}}
    scope = {"project": {"name": project, "domain": {"name": domain}}}
    return {"identity": {"methods": ["password"], "password": identity}, "scope": scope}


class Session:
    """Holds a Keystone token and the service catalog. Every method raises CloudError."""

    def __init__(self, cloud: Cloud) -> None:
        self.cloud = cloud
        self._services: dict[str, str] = {}
        self._token = ""
        self._verify = provider_verification(insecure=cloud.insecure)

    async def call(
        self,
        service: str,
        method: str,
        path: str,
        body: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> httpx.Response:
        """Return a service's response, whatever its status. An expired token is renewed once.

        ``path`` is appended to the catalog URL, which includes an API version only for ``compute`` and block storage.
        """
        for _ in range(2):
            if not self._token:
                await self.log_in()
            if service not in self._services:
                message = f"OpenStack has no {service} service in the region {self.cloud.region}"
                raise CloudError(message, HTTPStatus.NOT_FOUND)
            url = self._services[service] + path
            response = await self._request(method, url, body, {**(headers or {}), "X-Auth-Token": self._token})
            if response.status_code != HTTPStatus.UNAUTHORIZED:
                break
            self._token = ""
        return response

    async def get(self, service: str, path: str, what: str) -> dict[str, Any]:
        """Read a resource or a list. ``what`` is the action, for the error message."""
        return _require_object(await self.call(service, "GET", path), what)

    async def server(self, server_id: str, *, with_lock: bool = False) -> dict[str, Any] | None:
        """Return a server, or None if the project has none with this ID. Nova hides the servers of other projects.

        ``with_lock`` asks for the microversion that added ``locked``.
        """
        headers = {"X-OpenStack-Nova-API-Version": "2.9"} if with_lock else None
        response = await self.call("compute", "GET", f"/servers/{server_id}", headers=headers)
        if response.status_code == HTTPStatus.NOT_FOUND:
            return None
        return dict(_require_object(response, "show the server")["server"])

    async def flavors(self) -> dict[str, Any]:
        listed = await self.get("compute", "/flavors/detail", "list flavors")
        return {flavor["name"]: flavor for flavor in listed["flavors"]}

    async def limits(self, service: str) -> dict[str, int]:
        """Return the project's limits and usage in Nova or Cinder."""
        return dict((await self.get(service, "/limits", "show the quota"))["limits"]["absolute"])

    @property
    def volume_service(self) -> str:
        """Cinder's service type in the catalog of the last login."""
        return "volumev3" if self.has_service("volumev3") else "block-storage"

    def has_service(self, service: str) -> bool:
        return service in self._services

    async def compute_version(self) -> str:
        """Return Nova's newest microversion, such as ``2.95``. Requires a login."""
        root = re.sub(r"/v2(\.1)?(/[^/]+)?$", "", self._services["compute"])  # The URL may end with a project ID.
        response = await self._request("GET", f"{root}/v2.1/", None, {"X-Auth-Token": self._token})
        return str(_require_object(response, "show the compute API version")["version"]["version"])

    async def log_in(self) -> dict[str, Any]:
        """Get a new token, and return Keystone's description of it: its project, roles and catalog."""
        url = self.cloud.auth_url.rstrip("/").removesuffix("/v3")
        credential = json.dumps(self.cloud.auth)
        if rejection := find_rejection(url, credential):
            raise CloudError(rejection, HTTPStatus.UNAUTHORIZED)
        response = await self._request("POST", f"{url}/v3/auth/tokens", {"auth": self.cloud.auth}, {})
        try:
            description = _require_object(response, "log in").get("token")
        except CloudError as error:
            if error.status != HTTPStatus.UNAUTHORIZED and _DELETED_CREDENTIAL not in str(error):
                raise
            rejection = describe_rejection(str(error), "openstackSecret")
            record_rejection(url, credential, rejection)
            raise CloudError(rejection, HTTPStatus.UNAUTHORIZED) from None
        if not isinstance(description, dict) or "X-Subject-Token" not in response.headers:
            raise CloudError(f"OpenStack failed to log in: {url} is not an identity service")
        public_in_region = ("public", self.cloud.region)
        self._services = {
            service["type"]: endpoint["url"].rstrip("/").removesuffix("/v2.0")
            for service in description.get("catalog") or ()
            for endpoint in service["endpoints"]
            if (endpoint["interface"], endpoint["region_id"]) == public_in_region
        }
        self._token = response.headers["X-Subject-Token"]
        return description

    async def _request(
        self, method: str, url: str, body: Mapping[str, Any] | None, headers: Mapping[str, str]
    ) -> httpx.Response:
        async with async_client(verify=self._verify, timeout=_TIMEOUT) as client:
            try:
                return await client.request(method, url, json=body, headers=dict(headers))
            except httpx.HTTPError as error:
                host = httpx.URL(url).host
                raise CloudError(f"OpenStack at {host}: {str(error) or type(error).__name__}") from None


def quotas(limits: Mapping[str, int]) -> dict[str, tuple[int, int]]:
    """Return the limit and the usage of each thing in ``limits``, such as ``cores``. A negative limit is unlimited."""
    known = {what: keys for what, keys in _LIMIT_KEYS.items() if limits.keys() >= {*keys}}
    return {what: (limits[limit], limits[used]) for what, (limit, used) in known.items()}


def server_fault(server: Mapping[str, Any]) -> str:
    """Return Nova's reason for a server's ERROR status, or an empty string."""
    return _one_line((server.get("fault") or {}).get("message") or "")


def require_success(response: httpx.Response, what: str) -> httpx.Response:
    """Return a successful response, or raise CloudError with OpenStack's message. ``what`` is the attempted action."""
    if response.is_success:
        return response
    try:
        body = response.json()
        # Octavia has two formats of its own. The other services wrap the message in an object named after the error.
        message = body.get("faultstring") or body.get("description") or next(iter(body.values()))["message"]
    except ValueError, LookupError, TypeError, AttributeError, StopIteration:
        message = f"status {response.status_code}"
    raise CloudError(f"OpenStack failed to {what}: {_one_line(message)}", response.status_code)


def _require_object(response: httpx.Response, what: str) -> dict[str, Any]:
    require_success(response, what)
    with contextlib.suppress(ValueError):
        if isinstance(body := response.json(), dict):
            return body
    raise CloudError(f"OpenStack failed to {what}: the response is not a JSON object")


def _one_line(message: object) -> str:
    return masked_line(str(message), _MAX_MESSAGE)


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
            listed = await self._session.get("network", f"/v2.0/floatingips?{query}", "list floating IPs")
            found = listed["floatingips"]
            hint = (
                "create one with `openstack floating ip create`, and set it in platform.gateway.address. If the nodes"
                " already run, their certificates lack it, so run the next update from a server in their network, with"
                " platform.talosApi.open set to false (docs/how-to/openstack.md#replace-a-lost-floating-ip)"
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
