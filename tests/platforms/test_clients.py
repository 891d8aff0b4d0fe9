"""A credential reaches only a trusted server, and never one that has rejected it."""

import asyncio
import contextlib
from unittest.mock import Mock

import httpx
import pytest

from talos_stacks.clients.openstack import CloudError
from talos_stacks.clients.proxmox import ProxmoxError
from talos_stacks.clients.scaleway import ScalewayError
from talos_stacks.core import tokens
from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.launcher import Launch
from talos_stacks.engine.ports import port_access
from talos_stacks.engine.ports.port_forwards import Purpose
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.engine.status.collect import query_open_ports
from talos_stacks.platforms.clients import ProxmoxLogin, ScalewayLogin, UntrustedError, openstack_login, platform_client
from talos_stacks.platforms.trust import TRUST_PLATFORM
from talos_stacks.state import StateIndex
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.engine.ports.keeper_thread import keep_ports_in_thread

OLD, NEW = "https://old.example.net", "https://new.example.net"


def resource(token, **inputs):
    return {"urn": f"urn:pulumi:small::talos-stacks::{token}::small", "type": token, "inputs": inputs}


STATE = [
    resource("pulumi:providers:openstack", authUrl=OLD, insecure="false"),
    resource("pulumi:providers:proxmoxve", endpoint=OLD, insecure="false"),
    {"urn": "urn:pulumi:small::talos-stacks::t::subnet", "type": "openstack:networking/subnet:Subnet", "id": "1"},
]


def cluster(url=NEW, insecure=False):
    raw = small_cluster("openstack")
    raw["platform"] |= {"authUrl": url, "insecure": insecure}
    raw["platform"] |= {"gateway": {"address": "203.0.113.20"}, "talosApi": {"open": True}}
    return raw | {"firewall": {"talosApi": "198.51.100.0/24", "kubernetesApi": "198.51.100.0/24"}}


@pytest.fixture
def received(monkeypatch):
    """The URL of each request, and whether its server was verified. Every server rejects the credential."""
    requests = []

    async def reject(transport, request):
        requests.append((f"https://{request.url.host}", transport._pool._ssl_context.check_hostname))
        return httpx.Response(401)

    monkeypatch.setattr(httpx.AsyncHTTPTransport, "handle_async_request", reject)
    monkeypatch.delenv(TRUST_PLATFORM, raising=False)
    return requests


def stack_with(monkeypatch, raw):
    config = {"talos-stacks:cluster": {"objectValue": raw}, "talos-stacks:openstackSecret": {"value": "secret"}}
    stack = Mock(deployment=lambda: {"resources": STATE}, config=lambda *_: config)
    keep_ports_in_thread(monkeypatch)
    monkeypatch.setattr(PulumiStack, "selected_by", lambda *_: stack)
    return stack


@pytest.mark.usefixtures("received")
@pytest.mark.parametrize(("url", "insecure"), [(NEW, False), (OLD, True)])
def test_no_client_is_built_for_an_unconfirmed_server(url, insecure, monkeypatch):
    logins = [ProxmoxLogin(url, insecure, "token"), openstack_login(load(cluster(url, insecure)).platform, "secret")]
    for login in logins:
        for state in (STATE, [resource(tokens.FOUNDATION)]):
            with pytest.raises(UntrustedError, match=f"confirm it with {TRUST_PLATFORM}="):
                platform_client(login, StateIndex(state))
    monkeypatch.setenv(TRUST_PLATFORM, f"insecure:{url}")
    assert all(platform_client(login, StateIndex(STATE)) for login in logins)


def open_for_a_reset(stack, _):
    with contextlib.suppress(PulumiError), port_access.open_ports(stack):
        pytest.fail("the login was rejected")


READ_REPAIR_OR_DESTROY = {
    "refresh": lambda *_: port_access.run_with_open_ports(Launch(["true", "refresh"], {})),
    "destroy": lambda *_: port_access.run_with_open_ports(Launch(["true", "destroy", "-m", "up"], {})),
    "recover": lambda stack, _: port_access.close_leftover_ports(stack),
    "reset": open_for_a_reset,
    "status": lambda _, raw: asyncio.run(query_open_ports(load(raw), {"openstackSecret": "x"}, StateIndex(STATE))),
}


@pytest.mark.parametrize("command", READ_REPAIR_OR_DESTROY)
def test_command_that_does_not_update_logs_in_once_with_the_settings_in_the_state(command, received, monkeypatch):
    raw = cluster(NEW, insecure=True)
    READ_REPAIR_OR_DESTROY[command](stack_with(monkeypatch, raw), raw)
    assert received == [(OLD, True)]


def test_update_opens_no_port_until_the_url_is_confirmed(received, monkeypatch, capsys):
    stack = stack_with(monkeypatch, cluster())
    assert port_access.run_with_open_ports(Launch(["true", "up"], {})) == 1
    assert f"{TRUST_PLATFORM}={NEW}" in capsys.readouterr().err
    with pytest.raises(PulumiError, match=TRUST_PLATFORM), port_access.open_ports(stack, Purpose.PREVIEW):
        pass
    assert received == []
    monkeypatch.setenv(TRUST_PLATFORM, NEW)
    port_access.run_with_open_ports(Launch(["true", "up"], {}))
    assert received == [(NEW, True)]


REQUESTS = {
    "proxmox": lambda secret: platform_client(ProxmoxLogin(OLD, False, secret), StateIndex(STATE)).get("/version"),
    "scaleway": lambda secret: platform_client(ScalewayLogin(secret)).get("/ips"),
    "openstack": lambda secret: platform_client(
        openstack_login(load(cluster(OLD)).platform, secret), StateIndex(STATE)
    ).flavors(),
}


@pytest.mark.parametrize("kind", REQUESTS)
async def test_no_client_repeats_a_rejected_login(kind, received):
    for secret, count in (("wrong", 1), ("wrong", 1), ("corrected", 2)):
        with pytest.raises((ProxmoxError, ScalewayError, CloudError)) as raised:
            await REQUESTS[kind](secret)
        assert (raised.value.status, len(received)) == (401, count)
