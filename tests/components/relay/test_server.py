"""The relay, called as the Talos provider calls it."""

import asyncio
from types import SimpleNamespace

import pulumi
import pytest
from talos_stacks.components.relay.server import Relay

from talos_stacks.clients.talos import ApplyMode, Client, Code, Credentials, TalosError
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.machinery import client_certificate, talosconfig
from talos_stacks.simulator.fake_providers.talos.connect import call_in_any_mode
from tests.impostor import impostor_at
from tests.programs import find_program
from tests.simulator.machine.lab import until
from tests.simulator.machine.support import start_machine

TALOSCTL = find_program("talosctl")


@pytest.fixture
async def relay(lab):
    """A relay for the node `a`. Set ``is_new`` to allow a config without verification."""
    handle = SimpleNamespace(is_new=False, node=f"{lab.network}.11")

    async def allows_unverified(*_):
        return handle.is_new

    secrets = map(pulumi.Output.secret, (lab.credentials(), lab.secrets.os))
    server = Relay(None, *secrets, SimpleNamespace(allows_unverified=allows_unverified), None)
    server.add_node(handle.node, NodeRef("a", handle.node))
    handle.endpoint = await server.address()
    yield handle
    server._server.close()


async def apply(lab, relay, config, mode=ApplyMode.AUTO):
    await call_in_any_mode(vars(relay), lab.credentials(), lambda client: client.apply(config, mode=mode))


async def test_impostor_gets_the_config_only_without_the_relay(lab, relay):
    config = lab.configuration("a")
    async with impostor_at(relay.node) as impostor:
        with pytest.raises(TalosError, match=r"may be an impostor.*TALOS_STACKS_RECONFIGURE=a ") as caught:
            await apply(lab, relay, config)
        assert caught.value.code is Code.INVALID_ARGUMENT and impostor.config_bytes == 0
        await apply(lab, SimpleNamespace(node=relay.node), config)
        assert impostor.config_bytes == len(config)


async def test_impostor_cannot_provide_the_kubeconfig(lab, relay):
    relay.is_new = True
    async with impostor_at(relay.node) as impostor:
        with pytest.raises(TalosError):
            await call_in_any_mode(vars(relay), lab.credentials(), Client.kubeconfig)
    assert impostor.calls == []


@pytest.mark.parametrize("role", ["os:reader", "os:operator"])
async def test_lesser_role_cannot_use_the_relay(lab, relay, role):
    pair = client_certificate(lab.secrets.os, role)
    credentials = Credentials(*(pem.encode() for pem in (lab.secrets.os.crt, pair.crt, pair.key)))
    for call in (Client.kubeconfig, Client.bootstrap, lambda client: client.apply("")):
        with pytest.raises(TalosError, match="not authorized"):
            await call_in_any_mode(vars(relay), credentials, call)


@pytest.mark.parametrize(("version", "mode"), [("v1.12.11", ApplyMode.NO_REBOOT), ("v1.13.9", ApplyMode.STAGED)])
async def test_new_machine_rejects_an_invalid_config_and_installs_in_any_mode(lab, relay, version, mode):
    relay.is_new = True
    await lab.in_maintenance("a", 11, talos_version=version)
    with pytest.raises(TalosError, match="nope") as caught:
        await apply(lab, relay, "machine:\n  nope: 1\n", mode)
    assert caught.value.code is Code.INVALID_ARGUMENT, "the provider would retry"
    await apply(lab, relay, lab.configuration("a"), mode)
    await until(lambda: lab.events("install"), "the installation")


async def test_rejection_does_not_quote_the_config(lab, relay):
    await start_machine(lab, "a", 11)
    changed = lab.configuration("a", "controlplane", "machine:\n  env:\n    PASSWORD: hunter2\n")
    with pytest.raises(TalosError, match=r"immediate mode.*set rollout\.applyMode to auto or staged") as caught:
        await apply(lab, relay, changed, ApplyMode.NO_REBOOT)
    assert "hunter2" not in str(caught.value) and "[redacted]" not in str(caught.value)


@pytest.mark.skipif(not TALOSCTL, reason="talosctl is not on PATH")
async def test_go_client_applies_and_fetches_the_kubeconfig_only_with_its_certificate(lab, relay, tmp_path):
    await start_machine(lab, "a", 11)
    file, config = tmp_path / "talosconfig", tmp_path / "config.yaml"
    admin = client_certificate(lab.secrets.os)
    file.write_text(talosconfig("demo", lab.secrets.os.crt, admin, [relay.endpoint], [relay.node]))
    config.write_text(lab.configuration("a"))

    async def talosctl(*arguments):
        pipes = {"stdout": asyncio.subprocess.PIPE, "stderr": asyncio.subprocess.STDOUT}
        process = await asyncio.create_subprocess_exec(TALOSCTL, "--talosconfig", file, *arguments, **pipes)
        return (await process.communicate())[0].decode()

    assert "Unavailable" in await talosctl("apply-config", "--insecure", "--nodes", relay.endpoint, "--file", config)
    output = await talosctl("apply-config", "--mode", "staged", "--file", config)
    assert [event["mode"] for event in lab.events("configuration")[1:]] == ["STAGED"], output
    assert "client-key-data" in await talosctl("kubeconfig", "-")
