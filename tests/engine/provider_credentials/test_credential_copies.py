"""A credential that replaces the one in the state is a secret there. Pulumi encrypts only what is marked as one."""

import json

import pytest

from talos_stacks.core import tokens
from talos_stacks.engine.credential_copies import StackCredentials, replaced_logins, with_inputs
from talos_stacks.state import StateIndex, reveal
from talos_stacks.topology.platforms import PLATFORMS
from tests.cli.states import secret
from tests.state.entries import resource

SECRETS = {name: f"new-{name}" for platform in PLATFORMS.values() for name in platform.secrets}
USER = {"userName": "ops", "tenantName": "prod", "userDomainName": "Default", "projectDomainName": "Default"}
APPLICATION = {"applicationCredentialId": "0d5c"}
CLOUD = {"cloud": secret(json.dumps({"auth_url": "https://keystone.example.net", "auth": {}}))}
LOGINS = {
    "Proxmox VE": ("proxmoxve", {}, {}, ["proxmoxApiToken"]),
    "OpenStack user": ("openstack", {}, USER, ["openstackSecret"]),
    "OpenStack application": ("openstack", {}, APPLICATION, ["openstackSecret"]),
    "Scaleway": ("scaleway", {}, {}, ["scalewayAccessKey", "scalewaySecretKey"]),
    "object storage": (
        "talos-lifecycle",
        {"accessKey": secret("old@p")},
        {},
        ["scalewayAccessKey", "scalewaySecretKey"],
    ),
    "kubeadm servers, user": ("talos-lifecycle", CLOUD, USER, ["openstackSecret"]),
    "kubeadm servers, application": ("talos-lifecycle", CLOUD, APPLICATION, ["openstackSecret"]),
}
"""The provider's package, its stored inputs, who logs in, and the stack's secrets that it gets."""


def deployment_with(package, inputs):
    return {"resources": [resource(tokens.PROVIDER_PREFIX + package, "provider", inputs=inputs, outputs=inputs)]}


@pytest.mark.parametrize("side", ["inputs", "outputs"])
@pytest.mark.parametrize("login", LOGINS)
def test_new_login_is_a_secret_in_the_state(login, side):
    package, stored, identity, names = LOGINS[login]
    deployment = deployment_with(package, stored)
    credentials = StackCredentials({name: SECRETS[name] for name in names}, identity)
    changes = replaced_logins(StateIndex.of_deployment(deployment), credentials)
    (provider,) = with_inputs(deployment, changes)["resources"]
    values = provider[side]
    assert [name for name in names if SECRETS[name] not in json.dumps(reveal(values))] == []
    in_plaintext = {name: value for name, value in values.items() if value != secret(reveal(value))}
    assert in_plaintext == (identity if package == "openstack" else {})


def test_logins_above_cover_every_secret_of_a_platform():
    assert {name for *_, names in LOGINS.values() for name in names} == set(SECRETS)


@pytest.mark.parametrize("name", ["crt", "key", "inputOfAFutureLogin"])
def test_input_that_is_not_known_to_be_public_is_a_secret(name):
    deployment = deployment_with("talos-lifecycle", {})
    (provider,) = with_inputs(deployment, {deployment["resources"][0]["urn"]: {name: "new"}})["resources"]
    assert provider["inputs"] == provider["outputs"] == {name: secret("new")}


@pytest.mark.parametrize("login", LOGINS)
def test_provider_gets_no_credential_of_another_platform(login):
    package, stored, identity, names = LOGINS[login]
    state = StateIndex.of_deployment(deployment_with(package, stored))
    own = replaced_logins(state, StackCredentials({name: SECRETS[name] for name in names}, identity))
    assert replaced_logins(state, StackCredentials(SECRETS, identity)) == own
    others = {name: value for name, value in SECRETS.items() if name != names[-1]}
    assert replaced_logins(state, StackCredentials(others, identity)) == {}


@pytest.mark.parametrize(
    ("stored", "identity"),
    [
        pytest.param({}, USER, id="it calls no platform"),
        pytest.param(CLOUD, {}, id="the user is unknown"),
        pytest.param({"cloud": json.dumps({"auth_url": ""})}, USER, id="it has no URL"),
    ],
)
def test_lifecycle_provider_gets_a_credential_only_in_place_of_a_whole_login(stored, identity):
    state = StateIndex.of_deployment(deployment_with("talos-lifecycle", stored))
    assert replaced_logins(state, StackCredentials(SECRETS, identity)) == {}
