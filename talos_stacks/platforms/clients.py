"""Build the clients of Proxmox VE, OpenStack and Scaleway. No other module may, so none can skip the trust check."""

import os
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, overload

from talos_stacks.clients import openstack, proxmox, scaleway
from talos_stacks.clients.scaleway import TIMEOUT
from talos_stacks.findings import Finding
from talos_stacks.platforms.trust import PlatformApi, check_api_trust
from talos_stacks.state import StateIndex
from talos_stacks.topology import OpenStackSettings, ProxmoxSettings, Topology

CHECKED_BY_PROGRAM = StateIndex()
"""The state for a Pulumi provider, which sees none. The program configures it only with a server that has passed."""


class UntrustedError(Exception):
    """A credential would go to a server that is neither in the state nor confirmed. The message includes the fix."""

    def __init__(self, finding: Finding) -> None:
        super().__init__(str(finding))


@dataclass(frozen=True)
class ProxmoxLogin:
    """A Proxmox VE server and its API token."""

    endpoint: str
    insecure: bool
    token: str = field(repr=False)


@dataclass(frozen=True)
class ScalewayLogin:
    """A Scaleway secret key, and the timeout of each request in seconds. Nothing can change Scaleway's URL."""

    secret_key: str = field(repr=False)
    timeout: float = TIMEOUT


@overload
def platform_client(login: ProxmoxLogin, state: StateIndex) -> proxmox.Client: ...
@overload
def platform_client(login: openstack.Cloud, state: StateIndex) -> openstack.Session: ...
@overload
def platform_client(login: ScalewayLogin) -> scaleway.Client: ...
def platform_client(
    login: ProxmoxLogin | openstack.Cloud | ScalewayLogin, state: StateIndex | None = None
) -> proxmox.Client | openstack.Session | scaleway.Client:
    """Return a platform's client. Raises UntrustedError unless the state or the environment has its server."""
    if isinstance(login, ScalewayLogin):
        return scaleway.Client(login.secret_key, timeout=login.timeout)
    if state is None:
        raise TypeError("the trust check needs the state")
    if isinstance(login, ProxmoxLogin):
        _require_trust(PlatformApi("proxmox", login.endpoint, login.insecure), state)
        return proxmox.Client(login.endpoint, login.token, insecure=login.insecure)
    _require_trust(PlatformApi("openstack", login.auth_url, login.insecure), state)
    return openstack.Session(login)


def proxmox_login(settings: ProxmoxSettings, token: str) -> ProxmoxLogin:
    return ProxmoxLogin(settings.endpoint, settings.insecure, token)


def deployed_proxmox_login(provider: Mapping[str, Any], token: object) -> ProxmoxLogin | None:
    """Return the login for a provider's inputs in the state, or None without an endpoint or an API token."""
    api = PlatformApi.of_provider("proxmox", provider)
    if api is None or not isinstance(token, str) or not proxmox.is_token(token):
        return None
    return ProxmoxLogin(api.url, api.insecure, token)


def openstack_login(settings: OpenStackSettings, secret: str) -> openstack.Cloud:
    auth = openstack.credential_auth(settings.application_credential or "", secret)
    if user := settings.user:
        auth = openstack.password_auth(user.name, user.project, user.domain, secret)
    return openstack.Cloud(settings.auth_url, settings.region, settings.insecure, auth)


def pool_login(topology: Topology, secret: str | None) -> openstack.Cloud | None:
    """Return the OpenStack login with the stack's load balancer pool; None without a secret or on another platform."""
    settings = topology.platform
    if not isinstance(settings, OpenStackSettings) or not secret:
        return None
    return replace(openstack_login(settings, secret), pool=settings.load_balancer_pool or "")


def deployed_openstack_login(provider: Mapping[str, Any], secret: str) -> openstack.Cloud | None:
    """Return the login for a provider's inputs in the state, or None without a URL."""
    api = PlatformApi.of_provider("openstack", provider)
    if api is None:
        return None
    auth = openstack.credential_auth(provider.get("applicationCredentialId", ""), secret)
    if user := provider.get("userName"):
        auth = openstack.password_auth(user, provider.get("tenantName", ""), provider.get("userDomainName", ""), secret)
    return openstack.Cloud(api.url, provider.get("region", ""), api.insecure, auth)


def _require_trust(api: PlatformApi, state: StateIndex) -> None:
    if finding := next(check_api_trust(api, state, os.environ), None):
        raise UntrustedError(finding)
