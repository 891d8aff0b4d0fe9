"""The provider's endpoint and credentials, and what its token may do."""

import hmac
import os
import re
import uuid
from collections.abc import Collection
from dataclasses import dataclass
from urllib.parse import urlsplit

from talos_stacks.simulator.fake_providers.proxmoxve import site
from talos_stacks.simulator.fake_providers.proxmoxve.power import check_online
from talos_stacks.simulator.fake_providers.proxmoxve.site import missing_permission
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.fake_providers.resource import ProviderError, Resource
from talos_stacks.simulator.fake_providers.schema import Failure, ResourceSchema
from talos_stacks.simulator.fake_providers.store import State
from talos_stacks.simulator.fake_providers.values import Properties, Value

_TOKEN = re.compile(r"(?P<user>\S+@\S+)!(?P<name>\S+)=(?P<secret>[a-zA-Z0-9-]+)")
_VARIABLES = {
    "endpoint": "PROXMOX_VE_ENDPOINT",
    "apiToken": "PROXMOX_VE_API_TOKEN",
    "username": "PROXMOX_VE_USERNAME",
    "password": "PROXMOX_VE_PASSWORD",
}
_NO_CREDENTIALS = "must provide either an API token, or a username and a password for the Proxmox VE API"


def check_configuration(config: Properties) -> list[Failure]:
    """Return the errors that the real provider reports before it connects."""
    filled = _with_environment(config)
    failures = _check_endpoint(filled.get("endpoint"))
    token = filled.get("apiToken")
    if token:
        if isinstance(token, str) and not _TOKEN.fullmatch(token):
            reason = "the API token must look like USER@REALM!NAME=UUID"
            failures.append(Failure("apiToken", reason))
    elif not (filled.get("username") and filled.get("password")):
        failures.append(Failure("apiToken", _NO_CREDENTIALS))
    return failures


def _check_endpoint(endpoint: Value) -> list[Failure]:
    if not isinstance(endpoint, str) and endpoint is not None:
        return []  # unknown during a preview
    parts = urlsplit(endpoint or "")
    if not endpoint or not parts.hostname:
        reason = "you must specify the endpoint of the Proxmox VE API (valid: https://host:port/)"
    elif parts.scheme != "https":
        reason = "you must specify a secure endpoint of the Proxmox VE API (valid: https://host:port/)"
    else:
        return []
    return [Failure("endpoint", reason)]


@dataclass
class Session:
    """A configured provider's connection. Proxmox VE allows an API token less than the root account."""

    store: Store
    token: str | None = None
    user: str | None = None
    configured: bool = False

    @property
    def uses_token(self) -> bool:
        return self.token is not None

    def configure(self, config: Properties) -> None:
        """Apply the configuration. Raises ProviderError if it is invalid."""
        failures = check_configuration(config)
        if failures:
            raise ProviderError("; ".join(failure.reason for failure in failures))
        filled = _with_environment(config)
        self.token, self.user = filled.get("apiToken"), filled.get("username")
        self.configured = True

    def authorize(self) -> None:
        """Raise the API's error for invalid credentials.

        A token must also equal ``LAB_PROXMOX_TOKEN`` when that is set.
        """
        if not self.configured:
            raise ProviderError("the provider is not configured: its endpoint or credentials are unknown")
        if self.token is None:
            return
        expected = os.environ.get("LAB_PROXMOX_TOKEN")
        is_wrong = expected is not None and not hmac.compare_digest(expected, self.token)
        if is_wrong or not is_valid_token(self.store, self.token):
            raise ProviderError("received an HTTP 401 response - Reason: invalid API token value")

    def reach(self, host: str) -> None:
        """Raise the API's error for invalid credentials, or for a request that it cannot pass on to a host."""
        self.authorize()
        check_online(self.store.read(), host)


class ProxmoxResource(Resource):
    """A resource type that calls the API through its provider's session."""

    def __init__(self, schema: ResourceSchema, session: Session) -> None:
        """``schema`` is an argument because the SDK has two names for some resource types."""
        self.schema = schema
        self._session = session


def is_valid_token(store: Store, token: str) -> bool:
    """Return whether a token has a UUID as its secret, and the lab lists neither it nor its ID as revoked."""
    match = _TOKEN.fullmatch(token)
    return match is not None and _is_uuid(match["secret"]) and not store.is_revoked(token, token.rpartition("=")[0])


def _is_uuid(text: str) -> bool:
    try:
        uuid.UUID(text)
    except ValueError:
        return False
    return True


def allowed_tags(state: State) -> list[str]:
    """Return what ``get_allowed_tags`` does. With ``user-allow=free``, the token may also set others."""
    options, is_privileged = site.datacenter_options(), not site.lacks_privilege("Sys.Modify")
    tags = set()
    if _policy() != "none" or is_privileged:
        tags.update(options.get("user-tag-access", {}).get("user-allow-list", ()))
    if _policy() in ("free", "existing") or is_privileged:
        for vm in state["vms"].values():
            tags.update(vm.get("has", {}).get("tags") or ())
    registered = set(options.get("registered-tags", ()))
    return sorted(tags | registered if is_privileged else tags - registered)


def check_tags(state: State, old: Collection[str], new: Collection[str]) -> None:
    """Raise ApiError if the token may not add or remove one of the tags (``assert_tag_permissions``)."""
    if not site.lacks_privilege("Sys.Modify"):
        return
    registered = site.datacenter_options().get("registered-tags", ())
    for tag in sorted(set(new) - set(old)) + sorted(set(old) - set(new)):
        if tag in registered or (_policy() != "free" and tag not in allowed_tags(state)):
            raise missing_permission(f"/, Sys.Modify for modifying tag '{tag}'")


def _policy() -> str:
    return str(site.datacenter_options().get("user-tag-access", {}).get("user-allow", "free"))


def _with_environment(config: Properties) -> Properties:
    """Fill in missing settings from the environment, as the real provider does."""
    filled = dict(config)
    for name, variable in _VARIABLES.items():
        if not filled.get(name) and os.environ.get(variable):
            filled[name] = os.environ[variable]
    return filled
