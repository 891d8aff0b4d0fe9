"""Each expired credential is named with its way out. test_credentials.py replaces those of the platforms."""

from dataclasses import asdict
from datetime import UTC, datetime, timedelta
from unittest.mock import AsyncMock, Mock

import httpx
import pytest
from talos_stacks.components.nodes.openstack.provider import connection

from talos_stacks.cli.commands.up import summary
from talos_stacks.cli.output.pulumi_run import UpdateResult
from talos_stacks.clients import git_host as host
from talos_stacks.clients.openstack import Cloud, CloudError
from talos_stacks.clients.proxmox import ProxmoxError
from talos_stacks.clients.scaleway import ScalewayError
from talos_stacks.core import tokens
from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.credential_copies import StackCredentials, renewed_certificates, replaced_logins, with_inputs
from talos_stacks.engine.credentials import find_outdated, store_credentials
from talos_stacks.engine.destroy.checks import require_access
from talos_stacks.engine.plugin import server
from talos_stacks.machinery import client_certificate, talosconfig
from talos_stacks.machinery.importing import is_issued_by
from talos_stacks.machinery.pki import generate_talos_ca
from talos_stacks.platforms.clients import ProxmoxLogin, ScalewayLogin, platform_client
from talos_stacks.state import StateIndex
from talos_stacks.topology import load
from tests.cli.memory_pulumi import memory_pulumi
from tests.cli.states import exported, secret
from tests.e2e.support.small import small_cluster
from tests.network import mock_http
from tests.state.entries import membership, resource

LIFECYCLE = "pulumi:providers:talos-lifecycle"
URL = "https://platform.example.net"


def expired(ca):
    return client_certificate(ca, now=datetime.now(UTC) - timedelta(days=400))


@pytest.mark.parametrize("words", ["import cluster 127.0.10.11 --stack new", "recover --stack lab", "diff --stack lab"])
def test_expired_talosconfig_is_rejected_with_its_date(run, checkout, bundle, words):
    (checkout / "old").write_text(talosconfig("lab", bundle.os.crt, expired(bundle.os)))
    code, _, errors = run(*words.split(), "--talosconfig", "old")
    assert code and "old: its client certificate expired on 20" in errors and "--with-secrets" in errors


@pytest.mark.parametrize("is_rotating", [False, True])
def test_expired_certificate_of_the_provider_stops_a_destroy_until_its_own_ca_has_renewed_it(bundle, is_rotating):
    ca = generate_talos_ca(datetime.now(UTC)) if is_rotating else bundle.os
    client = expired(ca)
    deployment = exported(bundle, client)["deployment"]
    provider = resource(LIFECYCLE, "machines", inputs={"crt": secret(client.crt), "key": secret(client.key)})
    deployment["resources"].append(provider)
    if is_rotating:
        pairs = [asdict(bundle.os), asdict(ca)]
        deployment["resources"].append(resource(tokens.ROTATED_SECRETS, "new", outputs={"talosPairs": secret(pairs)}))
    state = StateIndex.of_deployment(deployment)
    with pytest.raises(PulumiError, match=r"certificate in the state has expired.*talos-stacks recover"):
        require_access(Mock(), state)
    renewed = renewed_certificates(state)
    assert is_issued_by(renewed[provider["urn"]]["crt"], ca.crt)
    require_access(Mock(), StateIndex.of_deployment(with_inputs(deployment, renewed)))


@pytest.mark.parametrize(("hours_left", "is_renewed"), [(12, True), (48, False)])
def test_state_is_rewritten_only_for_a_certificate_that_may_expire_during_the_command(bundle, hours_left, is_renewed):
    age = timedelta(days=300)
    client = client_certificate(bundle.os, now=datetime.now(UTC) - age, lifetime=age + timedelta(hours=hours_left))
    deployment = exported(bundle, client)["deployment"]
    deployment["resources"].append(resource(LIFECYCLE, "machines", inputs={"crt": secret(client.crt)}))
    assert bool(renewed_certificates(StateIndex.of_deployment(deployment))) is is_renewed


def test_config_is_not_decrypted_for_a_state_that_cannot_be_read():
    stack = Mock(**{"run.return_value.returncode": 1})
    assert find_outdated(stack) is None and not stack.config.called


async def test_plain_refresh_with_an_expired_certificate_warns(bundle, monkeypatch):
    monkeypatch.setattr(server, "resource_of", lambda _: Mock(read=AsyncMock(return_value={})))
    provider = server.Plugin(log := AsyncMock())
    provider._credentials = {"crt": expired(bundle.os).crt}
    await provider.read(Mock(urn=membership("w-1", "127.0.10.21")["urn"], properties={}, inputs={}))
    assert "w-1 was not refreshed, because the Talos client certificate" in log.warn.call_args.args[1]


def test_provider_that_stops_kubeadm_servers_gets_what_the_program_would_give_it():
    topology = load(small_cluster("openstack"))
    provider = resource(LIFECYCLE, "machines", inputs={"cloud": secret(connection(topology, "old"))})
    for value, changes in (("old", {}), ("new", {provider["urn"]: {"cloud": connection(topology, "new")}})):
        configured = StackCredentials({"openstackSecret": value}, topology.platform.login_inputs())
        assert replaced_logins(StateIndex([provider]), configured) == changes


def test_foundation_gets_the_new_key_and_a_programs_own_provider_keeps_its_key():
    kind = "pulumi:providers:scaleway"
    ours, theirs = f"urn:pulumi:s::p::{tokens.FOUNDATION}${kind}::a", f"urn:pulumi:s::p::{kind}::b"
    state = StateIndex({"urn": urn, "type": kind} for urn in (ours, theirs))
    changes = replaced_logins(state, StackCredentials({"scalewayAccessKey": "a", "scalewaySecretKey": "s"}))
    assert changes == {ours: {"accessKey": "a", "secretKey": "s"}}


@pytest.mark.parametrize(
    ("name", "login", "status"),
    [
        ("proxmoxApiToken", ProxmoxLogin(URL, False, "t"), 401),
        ("scalewaySecretKey", ScalewayLogin("k"), 401),
        ("openstackSecret", Cloud(URL, "", False, {}), 401),
        ("openstackSecret", Cloud(URL, "", False, {}), 404),
    ],
)
async def test_client_names_the_rejected_credential(name, login, status, monkeypatch):
    message = "Could not find Application Credential: 0d5c." if status == 404 else "denied"
    mock_http(monkeypatch, lambda _: httpx.Response(status, json={"error": {"message": message}}))
    client = platform_client(login, StateIndex())
    with pytest.raises((CloudError, ProxmoxError, ScalewayError), match=f"{name} is wrong, expired or revoked"):
        await (client.log_in() if isinstance(login, Cloud) else client.get("/"))


def test_failed_update_names_the_rejected_credential(tmp_path):
    result = UpdateResult(1, "scaleway-sdk-go: denied authentication: API key is expired")
    assert "scalewaySecretKey" in " ".join(summary.lines("lab", result, 1, tmp_path, "up"))


def test_rejected_token_of_a_pipeline_is_named():
    with pytest.raises(host.GitHostError, match="GITLAB_TOKEN is wrong, expired or revoked"):
        host._require_success("GET", "/user", httpx.Response(401))


@pytest.mark.parametrize("command", ["status", "up"])
def test_rejected_key_of_the_backend_is_not_taken_for_a_corrupt_state(run, checkout, fake_pulumi, command):
    (fake_pulumi / "fails").write_text("error: failed to load checkpoint: api error ExpiredToken")
    code, _, errors = run(command, "--stack", "lab")
    assert code and "AWS_ACCESS_KEY_ID" in errors and "backups" not in errors


def with_provider(deployment, client):
    inputs = {"crt": secret(client.crt), "key": secret(client.key)}
    return [*deployment["resources"], resource(LIFECYCLE, "machines", inputs=inputs)]


def test_expired_certificate_alone_is_renewed_in_the_state(bundle, tmp_path, monkeypatch):
    pulumi = memory_pulumi(tmp_path, monkeypatch)
    pulumi.resources = with_provider(exported(bundle, client := expired(bundle.os))["deployment"], client)
    assert store_credentials(pulumi.stack) == ["stored a renewed Talos client certificate in the state"]
    assert store_credentials(pulumi.stack) == [] and pulumi.changes == ["import"]


@pytest.mark.parametrize("has_secrets", [True, False], ids=["it is short-lived", "the secrets are deleted"])
def test_certificate_that_cannot_be_renewed_stops_no_destroy(bundle, has_secrets):
    client = client_certificate(bundle.os, lifetime=timedelta(hours=12)) if has_secrets else expired(bundle.os)
    deployment = exported(bundle, client)["deployment"] if has_secrets else {"resources": []}
    assert require_access(Mock(), StateIndex(with_provider(deployment, client))) == []
