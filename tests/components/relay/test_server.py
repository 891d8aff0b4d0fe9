"""The relay, called as the Talos provider calls it."""

import asyncio
import signal
from types import SimpleNamespace

import pulumi
import pytest
from pulumi.runtime import stack
from talos_stacks.components.relay.server import Relay, StoppedError

from talos_stacks.clients.talos import ApplyMode, Client, Code, Credentials, TalosError
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.machinery import client_certificate, talosconfig
from talos_stacks.simulator.fake_providers.talos.client import call_in_any_mode
from tests.impostor import impostor_at
from tests.simulator.machine.lab import until
from tests.simulator.machine.support import start_machine
from tests.versions import CONTRACT_1_13
from tools.programs import find_program

pytestmark = pytest.mark.slow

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
    handle.calls = server.calls
    yield handle
    await end_run()


async def end_run():
    await stack._shutdown_callbacks()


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
    relay.calls.expect(relay.node, 2)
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
    lab.use(CONTRACT_1_13)  # A later release applies every change without a reboot.
    await start_machine(lab, "a", 11)
    changed = lab.configuration("a", "controlplane", "machine:\n  env:\n    PASSWORD: hunter2\n")
    with pytest.raises(TalosError, match=r"immediate mode.*set rollout\.applyMode to auto or staged") as caught:
        await apply(lab, relay, changed, ApplyMode.NO_REBOOT)
    assert "hunter2" not in str(caught.value) and "[redacted]" not in str(caught.value)


@pytest.fixture
def waiting(monkeypatch):
    """An event that is set when the relay reports a failed attempt."""
    event = asyncio.Event()
    monkeypatch.setattr(pulumi.log, "info", lambda *_, **__: event.set())
    return event


async def assert_final_answer(call, message):
    with pytest.raises(TalosError, match=message) as caught:
        await call
    assert caught.value.code is Code.INVALID_ARGUMENT, "the provider would retry"


async def test_one_call_lasts_until_the_node_accepts_its_config(lab, relay, waiting):
    relay.is_new = True
    call = asyncio.create_task(apply(lab, relay, lab.configuration("a")))
    await waiting.wait()
    await lab.in_maintenance("a", 11)
    await call
    assert len(lab.events("configuration")) == 1


async def test_timeout_is_final_and_names_the_cause(lab, relay):
    relay.calls.expect(relay.node, 4)
    await assert_final_answer(apply(lab, relay, ""), "to accept its config; last seen: no connection")


async def test_unexpected_error_is_final_and_hides_its_text(lab, relay, monkeypatch):
    monkeypatch.setattr("talos_stacks.components.relay.server.apply_config", lambda _, config, *__: int(config))
    await assert_final_answer(apply(lab, relay, "hunter2"), "^(?!.*hunter2).*unexpected ValueError")


@pytest.mark.parametrize("operation", [Client.kubeconfig, lambda client: client.apply("")])
async def test_end_of_the_run_answers_an_open_call_and_frees_the_port(lab, relay, waiting, operation):
    call = asyncio.create_task(call_in_any_mode(vars(relay), lab.credentials(), operation))
    await waiting.wait()
    await end_run()
    await assert_final_answer(call, "the update was stopped")
    with pytest.raises(ConnectionRefusedError):
        await asyncio.open_connection(*relay.endpoint.split(":"))


async def test_end_of_the_run_waits_for_an_announced_call_and_allows_no_other(lab, relay):
    relay.calls.expect(relay.node, 600)
    end = asyncio.create_task(end_run())
    await assert_final_answer(apply(lab, relay, ""), "the update was stopped")
    with pytest.raises(StoppedError):
        relay.calls.expect(relay.node, 600)
    await end


@pytest.fixture(params=[signal.SIGINT, signal.SIGTERM])
def trapped(request):
    """A signal whose usual effect is an entry in ``received``."""
    received = []
    previous = signal.signal(request.param, lambda number, _: received.append(number))
    yield SimpleNamespace(number=request.param, received=received)
    signal.signal(request.param, previous)


async def test_signal_takes_effect_after_open_calls_are_answered(trapped, lab, relay, waiting):
    call = asyncio.create_task(apply(lab, relay, ""))
    await waiting.wait()
    signal.raise_signal(trapped.number)
    assert trapped.received == []
    await assert_final_answer(call, "the update was stopped")
    await until(lambda: trapped.received == [trapped.number], "the signal")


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
