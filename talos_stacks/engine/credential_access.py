"""Ask the platform what the credentials in a decrypted state may do.

A login alone proves too little. A refresh drops every resource that its credential cannot see, and a destroy resets the
nodes before it deletes their machines.
"""

from collections.abc import Awaitable, Iterator
from dataclasses import dataclass
from http import HTTPStatus

from talos_stacks.clients.openstack import CloudError
from talos_stacks.clients.proxmox import ProxmoxError
from talos_stacks.clients.scaleway import ScalewayError
from talos_stacks.core import tokens
from talos_stacks.engine.credential_copies import own_providers
from talos_stacks.platforms.openstack import access as openstack_access
from talos_stacks.platforms.proxmox import access as proxmox_access
from talos_stacks.platforms.scaleway import access as scaleway_access
from talos_stacks.state import StateIndex, StateResource, reveal

_WHOLE_LOGINS = (
    {"endpoint", "apiToken"},
    {"authUrl", "applicationCredentialId", "applicationCredentialSecret"},
    {"zone", "projectId", "secretKey"},
)


@dataclass(frozen=True)
class AccessProblem:
    """Why a credential cannot be used. ``is_denied`` is False if the platform gave no answer to that question."""

    message: str
    is_denied: bool = True


_PROBES = {
    "proxmoxve": ("proxmoxApiToken", proxmox_access.probe_credential),
    "openstack": ("openstackSecret", openstack_access.probe_credential),
    "scaleway": ("scalewaySecretKey", scaleway_access.probe_credential),
}


async def find_access_problem(state: StateIndex, *, must_delete: bool = False) -> AccessProblem | None:
    """Return why a provider could not read its resources, or with ``must_delete``, could not delete the machines."""
    own = own_providers(state)
    for provider in (*own, *(_users_providers(state) if must_delete else ())):
        reference = f"{provider.urn}::{provider.id}"
        resources = [item for item in state if item.provider == reference and item.exists and not item.is_external]
        if provider.kind not in _PROBES or not resources:
            continue
        secret, probe = _PROBES[provider.kind]
        name = secret if provider in own else f"credential of the provider {provider.name}"
        problem = await _interpret(
            name, probe(dict(reveal(provider.inputs)), resources, state, must_delete=must_delete)
        )
        # A user's provider may have a CA that we lack. Only on Proxmox VE can the user waive the check for that reason.
        if problem and (problem.is_denied or provider in own or provider.kind == "proxmoxve"):
            return problem
    return None


def _users_providers(state: StateIndex) -> Iterator[StateResource]:
    """Yield the providers that a user's program has passed for the machines, if the state has their whole login."""
    references = {machine.provider for machine in state.machines.values()}
    for item in state:
        is_passed = f"{item.urn}::{item.id}" in references and not item.is_within(tokens.CLUSTER)
        if is_passed and "apiUrl" not in item.inputs and any(login <= item.inputs.keys() for login in _WHOLE_LOGINS):
            yield item


async def _interpret(name: str, probe: Awaitable[str]) -> AccessProblem | None:
    try:
        problem = await probe
    except (ProxmoxError, CloudError, ScalewayError) as error:
        if error.status == HTTPStatus.UNAUTHORIZED:
            return AccessProblem(f"{name} is wrong, expired or revoked (HTTP 401)")
        if error.status == HTTPStatus.FORBIDDEN:
            return AccessProblem(f"{name} lacks a permission ({error})")
        return AccessProblem(f"{name} could not be checked ({error})", is_denied=False)
    return AccessProblem(f"{name} {problem}") if problem else None
