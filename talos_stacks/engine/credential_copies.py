"""Find the outdated credentials in a decrypted state, and replace them.

Only providers hold a copy that Pulumi logs in with. Nothing here changes a URL, a region or a TLS setting, so a new
credential goes only to the server in the state.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.machineconfig.client_certificate import renew_if_due
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.importing import is_issued_by
from talos_stacks.machinery.secrets import KeyPair, from_properties
from talos_stacks.state import Resource, StateIndex, StateResource, reveal
from talos_stacks.state.resource import conceal
lazy from talos_stacks.platforms.clients import deployed_openstack_login

Inputs = Mapping[str, str | None]
"""New inputs of a provider. None removes one."""

_IDENTITY_INPUTS = ("applicationCredentialId", "userName", "tenantName", "userDomainName", "projectDomainName")
"""The inputs that say who logs in to OpenStack. They are in the stack file; every other new input is a secret."""
_LEAST_VALIDITY = timedelta(days=1)
"""A certificate must outlast the command that is about to use it."""


@dataclass(frozen=True)
class StackCredentials:
    """The credentials in a stack's config."""

    secrets: Mapping[str, str] = field(repr=False)
    """The values by their keys, without a namespace."""
    openstack_identity: Mapping[str, str] = field(default_factory=dict)
    """The provider's inputs that say who logs in. Without them, those in the state stay."""


def own_providers(state: StateIndex) -> list[StateResource]:
    """Return the providers that the stack's config configures, without those that a user's program has created."""
    providers = (item for item in state if item.type.startswith(tokens.PROVIDER_PREFIX))
    return [item for item in providers if item.is_within(tokens.CLUSTER) or item.is_within(tokens.FOUNDATION)]


def replaced_logins(state: StateIndex, credentials: StackCredentials) -> dict[str, Inputs]:
    """Return the platform's current credential for each provider that has another, by URN."""
    changes: dict[str, Inputs] = {}
    for provider in own_providers(state):
        stored = reveal(provider.inputs)
        current = _current_login(provider.kind, stored, credentials)
        if changed := {name: value for name, value in current.items() if value != (stored.get(name) or None)}:
            changes[provider.urn] = changed
    return changes


def _current_login(package: str, stored: Mapping[str, Any], credentials: StackCredentials) -> Inputs:
    identity = credentials.openstack_identity
    match package, credentials.secrets:
        case "proxmoxve", {"proxmoxApiToken": token}:
            return {"apiToken": token}
        case "openstack", {"openstackSecret": secret}:
            return _openstack_login(identity or stored, secret)
        case "scaleway", {"scalewayAccessKey": access_key, "scalewaySecretKey": secret}:
            return {"accessKey": access_key, "secretKey": secret}
        case "talos-lifecycle", {"scalewayAccessKey": access_key, "scalewaySecretKey": secret} if stored.get(
            "accessKey"
        ):
            project = stored["accessKey"].partition("@")[2]
            return {"accessKey": f"{access_key}@{project}", "secretKey": secret}
        case "talos-lifecycle", {"openstackSecret": secret} if identity and stored.get("cloud"):
            return _migration_login(json.loads(stored["cloud"]), identity, secret)
    return {}


def _migration_login(cloud: Mapping[str, Any], identity: Mapping[str, str], secret: str) -> Inputs:
    """Return the settings with which the lifecycle provider stops the servers of a kubeadm cluster."""
    login = deployed_openstack_login({**identity, "authUrl": cloud["auth_url"]}, secret)
    return {"cloud": json.dumps({**cloud, "auth": login.auth})} if login else {}


def _openstack_login(identity: Mapping[str, Any], secret: str) -> Inputs:
    inputs = {name: identity.get(name) or None for name in _IDENTITY_INPUTS}
    if inputs["userName"]:
        return {**inputs, "password": secret, "applicationCredentialSecret": None}
    return {**inputs, "password": None, "applicationCredentialSecret": secret}


def renewed_certificates(state: StateIndex) -> dict[str, Inputs]:
    """Return a new Talos client certificate for each provider whose own has expired or is about to, by URN."""
    changes: dict[str, Inputs] = {}
    for provider in own_providers(state):
        stored = reveal(provider.inputs.get("crt"))
        if not stored or certificate_expiry(stored) > datetime.now(UTC) + _LEAST_VALIDITY:
            continue
        for ca in _talos_cas(state.cluster):
            if is_issued_by(stored, ca.crt) and (renewed := renew_if_due(stored, ca.crt, ca.key)):
                changes[provider.urn] = {"crt": renewed[0], "key": renewed[1]}
    return changes


def _talos_cas(cluster: StateIndex) -> list[KeyPair]:
    cas = [KeyPair(**pair) for pair in cluster.outputs(tokens.ROTATED_SECRETS).get("talosPairs") or ()]
    if not cas and (secrets := cluster.outputs(tokens.SECRETS)):
        return [from_properties(secrets["machineSecrets"]).os]
    return cas


def with_inputs(deployment: Mapping[str, Any], changes: Mapping[str, Inputs]) -> dict[str, Any]:
    """Return a state in which providers have new inputs. Pulumi encrypts the secrets when it imports the state."""
    resources = []
    for entry in deployment["resources"]:
        inputs = changes.get(StateResource.of(entry).urn)
        resources.append(_reconfigured(entry, inputs) if inputs else entry)
    return {**deployment, "resources": resources}


def _reconfigured(entry: Resource, inputs: Inputs) -> Resource:
    """A provider's outputs repeat its inputs."""
    added = {name: value if name in _IDENTITY_INPUTS else conceal(value) for name, value in inputs.items() if value}
    result = {**entry}
    for side in entry.keys() & {"inputs", "outputs"}:
        result[side] = {name: value for name, value in entry[side].items() if name not in inputs} | added
    return result
