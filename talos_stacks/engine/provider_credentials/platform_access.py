"""Ask the platform what the credentials of a decrypted state's providers may do.

A login alone proves too little. A refresh drops every resource that its credential cannot see, and a destroy resets the
nodes before it deletes their machines.
"""

from collections.abc import Awaitable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.openstack import CloudError
from talos_stacks.clients.proxmox import ProxmoxError
from talos_stacks.clients.scaleway import ScalewayError
from talos_stacks.core import tokens
from talos_stacks.engine.provider_credentials.credential_copies import own_providers
from talos_stacks.findings import join_names
from talos_stacks.platforms.clients import (
    ScalewayLogin,
    deployed_openstack_login,
    deployed_proxmox_login,
    platform_client,
)
from talos_stacks.state import StateIndex, StateResource, reveal

_WHOLE_LOGINS = (
    {"endpoint", "apiToken"},
    {"authUrl", "applicationCredentialId", "applicationCredentialSecret"},
    {"zone", "projectId", "secretKey"},
)
_SCALEWAY_PATHS = {
    tokens.SCALEWAY_SERVER: "/instance/v1/zones/{}/servers/{}",
    tokens.SCALEWAY_DATABASE: "/rdb/v1/regions/{}/instances/{}",
    f"{tokens.SCALEWAY_NETWORK_PREFIX}privateNetwork:PrivateNetwork": "/vpc/v2/regions/{}/private-networks/{}",
}


@dataclass(frozen=True)
class AccessProblem:
    """Why a credential cannot be used. ``is_denied`` is False if the platform gave no answer to that question."""

    message: str
    is_denied: bool = True


@dataclass(frozen=True)
class _Probe:
    """Each method returns the rest of a sentence that starts with the credential, or "" if the credential will do."""

    state: StateIndex
    provider: StateResource
    resources: Sequence[StateResource]
    must_delete: bool

    @property
    def _inputs(self) -> Mapping[str, Any]:
        return dict(reveal(self.provider.inputs))

    async def proxmox(self) -> str:
        login = deployed_proxmox_login(self._inputs, self._inputs.get("apiToken"))
        if login is None:
            return "does not have the form USER@REALM!NAME=SECRET, without spaces"
        needed = {"VM.Audit", "VM.Allocate", "VM.PowerMgmt"} if self.must_delete else {"VM.Audit"}
        async with platform_client(login, self.state) as client:
            guests = await client.guests()
            for vm in (item for item in self.resources if item.is_machine):
                path = f"/vms/{vm.id}"
                missing = needed - await client.privileges(path)
                if missing and int(vm.id or 0) not in guests:  # A deleted VM no longer inherits from its pool.
                    for pool in {item.outputs.get("poolId") for item in self.resources} - {None, ""}:
                        missing -= await client.privileges(f"/pool/{pool}")
                if missing:
                    return f"lacks {join_names(sorted(missing))} on {path}"
        return ""

    async def openstack(self) -> str:
        inputs = self._inputs
        login = deployed_openstack_login(
            inputs, inputs.get("password") or inputs.get("applicationCredentialSecret", "")
        )
        if login is None:
            return "has no authUrl in the state"
        token = await platform_client(login, self.state).log_in()
        owners = {item.outputs["tenantId"] for item in self.resources if item.outputs.get("tenantId")}
        project = token["project"]["id"]
        if owners and project not in owners:
            return f"belongs to the project {project}, but the stack's resources are in {join_names(sorted(owners))}"
        if not self.must_delete:
            return ""
        if {role["name"] for role in token["roles"]} == {"reader"}:
            return "has only the role reader"
        rules = token.get("application_credential", {}).get("access_rules")
        if rules and not any(rule["service"] == "compute" and rule["method"] == "DELETE" for rule in rules):
            return "has no access rule for deleting a server"
        return ""

    async def scaleway(self) -> str:
        """A key needs IAM permissions to read its own policy, so this tries one resource of each product instead."""
        inputs = self._inputs
        async with platform_client(ScalewayLogin(inputs["secretKey"])) as client:
            try:
                await client.get(f"/instance/v1/zones/{inputs['zone']}/servers?project={inputs['projectId']}")
            except ScalewayError as error:
                if error.status != HTTPStatus.FORBIDDEN:  # A foundation's key needs no access to Instances.
                    raise
            untried = dict(_SCALEWAY_PATHS)
            for item in (item for item in self.resources if item.type in untried):
                path = untried[item.type].format(*str(item.id).split("/"))
                try:
                    await client.get(path)
                    if self.must_delete and item.is_machine:
                        await client.patch(path, {})  # This changes nothing, but needs the permission to write.
                except ScalewayError as error:
                    if error.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.BAD_REQUEST):
                        raise
                else:
                    del untried[item.type]
        return ""


_PROBES = {
    "proxmoxve": ("proxmoxApiToken", _Probe.proxmox),
    "openstack": ("openstackSecret", _Probe.openstack),
    "scaleway": ("scalewaySecretKey", _Probe.scaleway),
}


async def find_access_problem(state: StateIndex, *, must_delete: bool = False) -> AccessProblem | None:
    """Return why a provider could not read its resources, or with ``must_delete``, could not delete the machines."""
    own = own_providers(state)
    for provider in (*own, *(_users_providers(state) if must_delete else ())):
        reference = f"{provider.urn}::{provider.id}"
        resources = [item for item in state if item.provider == reference and item.exists and not item.is_external]
        if provider.kind not in _PROBES or not resources:
            continue
        secret, method = _PROBES[provider.kind]
        name = secret if provider in own else f"credential of the provider {provider.name}"
        problem = await _interpret(name, method(_Probe(state, provider, resources, must_delete=must_delete)))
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
