"""The fake Talos provider's calls to nodes, over real TLS."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import grpc
import pytest
from google.protobuf.empty_pb2 import Empty
from grpclib.const import Status
from grpclib.exceptions import GRPCError

from talos_stacks.clients.talos import Credentials
from talos_stacks.machinery import GenerateArgs, generate_configuration, generate_secrets
from talos_stacks.simulator.fake_providers.talos import client
from talos_stacks.simulator.fake_providers.talos.provider import Talos
from talos_stacks.simulator.fake_providers.values import UNKNOWN, decode
from tests.simulator.fake_providers.machine import Machine, Mode, running
from tests.simulator.fake_providers.plugin import Plugin, serve

pytestmark = pytest.mark.slow

APPLY, BOOTSTRAP = "talos:machine/configurationApply:ConfigurationApply", "talos:machine/bootstrap:Bootstrap"
KUBECONFIG = "talos:cluster/kubeconfig:Kubeconfig"


@pytest.fixture
async def plugin(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Plugin]:
    monkeypatch.setattr(client, "_SHORTEST_WAIT", 0.01)
    monkeypatch.setattr(client, "_LONGEST_WAIT", 0.02)
    async with serve(Talos()) as plugin:
        yield plugin


@pytest.fixture(scope="module")
def configuration() -> str:
    return generate_configuration(GenerateArgs("demo", "https://10.5.0.5:6443", "worker", generate_secrets("v1.6")))


async def test_node_in_maintenance_mode_is_configured_without_a_certificate(plugin: Plugin, configuration: str) -> None:
    async with running(Machine(), configured=False) as machine:
        patches = ["machine:\n  install:\n    disk: /dev/vda\n"]
        inputs = machine.inputs(machineConfigurationInput=configuration, configPatches=patches)
        resource_id, state = await plugin.create(APPLY, inputs)
    assert resource_id == "machine_configuration_apply"
    assert machine.calls == ["disks", "apply"]
    assert machine.nodes == ["10.5.0.2", "10.5.0.2"]
    assert machine.requests[1].data.decode() == state["machineConfiguration"]
    assert "disk: /dev/vda" in state["machineConfiguration"]


async def test_configured_node_is_called_with_the_certificate(plugin: Plugin, configuration: str) -> None:
    async with running(Machine(), configured=True) as machine:
        inputs = machine.inputs(machineConfigurationInput=configuration, applyMode="no_reboot")
        await plugin.create(APPLY, inputs)
    assert machine.calls == ["apply"]
    assert machine.requests[0].mode == Mode.NO_REBOOT


async def test_unavailable_node_is_retried(plugin: Plugin, configuration: str) -> None:
    def fail(call: str, times: int) -> None:
        if call == "apply" and times < 4:
            raise GRPCError(Status.UNAVAILABLE, "apid is not ready")

    async with running(Machine(fail=fail), configured=True) as machine:
        await plugin.create(APPLY, machine.inputs(machineConfigurationInput=configuration))
    assert machine.calls == ["apply"] * 4


async def test_cancel_does_not_end_the_retries(plugin: Plugin, configuration: str) -> None:
    called, canceled = asyncio.Event(), asyncio.Event()

    def fail(call: str, times: int) -> None:
        called.set()
        if not canceled.is_set():
            raise GRPCError(Status.UNAVAILABLE, "apid is not ready")

    async with running(Machine(fail=fail), configured=True) as machine:
        creation = asyncio.create_task(plugin.create(APPLY, machine.inputs(machineConfigurationInput=configuration)))
        await called.wait()
        await plugin.stub.Cancel(Empty())
        canceled.set()
        await creation
    assert machine.calls.count("apply") > 1


async def test_bootstrap_first_connects_without_verification(plugin: Plugin) -> None:
    async with running(Machine(), configured=False) as machine:
        await plugin.create(BOOTSTRAP, machine.inputs(timeouts={"create": "20s"}))
    assert machine.calls == ["disks", "bootstrap"]


async def test_unknown_endpoint_hides_a_change_of_the_merged_config(plugin: Plugin, configuration: str) -> None:
    async with running(Machine(), configured=True) as machine:
        inputs = machine.inputs(machineConfigurationInput=configuration)
        _, state = await plugin.create(APPLY, inputs)
    changed = inputs | {"endpoint": UNKNOWN, "machineConfigurationInput": f"{configuration}# changed"}
    response = await plugin.diff(APPLY, state, changed)
    assert sorted(response.diffs) == ["endpoint", "machineConfigurationInput", "resolvedApplyMode"]


async def test_config_rejected_by_the_node_fails_immediately(plugin: Plugin, configuration: str) -> None:
    def fail(call: str, times: int) -> None:
        if call == "apply":
            raise GRPCError(Status.INVALID_ARGUMENT, "unknown keys found during decoding")

    async with running(Machine(fail=fail), configured=False) as machine:
        with pytest.raises(grpc.aio.AioRpcError, match=r"Error applying configuration: .*unknown keys found"):
            await plugin.create(APPLY, machine.inputs(machineConfigurationInput=configuration))
    assert machine.calls.count("apply") == 1
    (logged,) = plugin.errors
    assert logged.startswith("[ERROR] ") and logged.endswith("(INVALID_ARGUMENT): Error applying configuration")


async def test_only_the_computed_config_keeps_its_unicode_form(plugin: Plugin, configuration: str) -> None:
    exact, composed = f"{configuration}# u\u0308", f"{configuration}# \u00fc"
    async with running(Machine(), configured=True) as machine:
        inputs = machine.inputs(machineConfigurationInput=exact)
        resource_id, state = await plugin.create(APPLY, inputs)
    assert machine.requests[-1].data.decode() == state["machineConfiguration"] == exact
    assert state["machineConfigurationInput"] == composed
    assert not (await plugin.diff(APPLY, state, inputs)).diffs
    refreshed = await plugin.read(APPLY, resource_id, state, inputs)
    assert decode(refreshed.inputs)["machineConfigurationInput"] == composed
    ignoring = await plugin.diff(APPLY, state, inputs, ignored=["machineConfigurationInput"])
    assert list(ignoring.diffs) == ["machineConfiguration", "machineConfigurationHash"]


async def test_partial_timeouts_break_the_state_like_the_real_plugin(plugin: Plugin, configuration: str) -> None:
    async with running(Machine(), configured=True) as machine:
        inputs = machine.inputs(machineConfigurationInput=configuration, timeouts={"create": "30s", "update": "30s"})
        with pytest.raises(grpc.aio.AioRpcError, match="recovered raw state does not byte-for-byte match"):
            await plugin.create(APPLY, inputs)
        inputs = machine.inputs(
            machineConfigurationInput=configuration, timeouts=dict.fromkeys(("create", "update", "delete"), "30s")
        )
        await plugin.create(APPLY, inputs)


@pytest.mark.parametrize(("needs", "mode"), [(Mode.NO_REBOOT, Mode.AUTO), (Mode.REBOOT, Mode.STAGED)])
async def test_staged_if_needing_reboot_does_a_dry_run(
    plugin: Plugin, configuration: str, needs: Any, mode: Any
) -> None:
    async with running(Machine(mode=needs), configured=True) as machine:
        inputs = machine.inputs(machineConfigurationInput=configuration, applyMode="staged_if_needing_reboot")
        _, state = await plugin.create(APPLY, inputs)
    assert [(request.dry_run, request.mode) for request in machine.requests] == [(True, Mode.AUTO), (False, mode)]
    assert state["resolvedApplyMode"] == Mode.Mode.Name(mode).lower()
    assert bool(plugin.warnings) == (mode == Mode.STAGED)


async def test_staged_if_needing_reboot_previews_without_the_node(
    plugin: Plugin, configuration: str, closed_port: int
) -> None:
    machine = Machine(port=closed_port)
    inputs = machine.inputs(machineConfigurationInput=configuration, applyMode="staged_if_needing_reboot")
    _, planned = await plugin.create(APPLY, inputs, preview=True)
    assert planned["resolvedApplyMode"] == "auto"
    assert "Cannot check reboot requirement" in plugin.warnings[0]


async def test_write_only_values_reach_the_machine_but_not_the_state(plugin: Plugin, configuration: str) -> None:
    async with running(Machine(), configured=True) as machine:
        inputs = machine.inputs(machineConfigurationInputWo=configuration)
        inputs["clientConfigurationWo"] = inputs.pop("clientConfiguration")
        _, state = await plugin.create(APPLY, inputs)
    assert machine.requests[0].data.decode() == configuration
    assert {"machineConfiguration", "machineConfigurationInputWo", "clientConfigurationWo"} & state.keys() == set()
    assert len(state["machineConfigurationHash"]) == 64


async def test_already_bootstrapped_node_is_retried_until_the_timeout(plugin: Plugin) -> None:
    def fail(call: str, times: int) -> None:
        raise GRPCError(Status.ALREADY_EXISTS, "etcd data directory is not empty")

    async with running(Machine(fail=fail), configured=True) as machine:
        with pytest.raises(grpc.aio.AioRpcError, match=r"Error bootstrapping node: .*directory is not empty"):
            await plugin.create(BOOTSTRAP, machine.inputs(timeouts={"create": "1s"}))
    assert machine.calls.count("bootstrap") > 1


async def test_bootstrap_imports_without_a_node(plugin: Plugin) -> None:
    response = await plugin.read(BOOTSTRAP, "anything", {})
    assert response.id == "machine_bootstrap"
    assert dict(response.inputs.fields).keys() == {"timeouts"}
    fields = response.properties.fields
    assert {name for name in fields if fields[name].WhichOneof("kind") == "null_value"} == {
        "clientConfiguration",
        "clientConfigurationWo",
        "endpoint",
        "node",
    }


async def test_kubeconfig_is_fetched_and_named_after_its_cluster(plugin: Plugin) -> None:
    async with running(Machine(), configured=True) as machine:
        inputs = machine.inputs()
        resource_id, state = await plugin.create(KUBECONFIG, inputs)
    assert resource_id == "lab"
    assert state["kubernetesClientConfiguration"].keys() == {"host", "caCertificate", "clientCertificate", "clientKey"}
    renewal = await plugin.diff(KUBECONFIG, state, {**inputs, "certificateRenewalDuration": "900000h"})
    assert sorted(renewal.diffs) == ["certificateRenewalDuration", "kubeconfigRaw", "kubernetesClientConfiguration"]


async def test_destroy_resets_the_node_only_on_request(plugin: Plugin, configuration: str) -> None:
    def fail(call: str, times: int) -> None:
        if call == "version":
            raise GRPCError(Status.UNAVAILABLE, "shutting down")

    async with running(Machine(fail=fail), configured=True) as machine:
        state = machine.inputs(machineConfigurationInput=configuration)
        await plugin.delete(APPLY, "x", state)
        assert machine.calls == []
        state["onDestroy"] = {"reset": True, "graceful": False, "reboot": True}
        await plugin.delete(APPLY, "x", state)
    assert machine.calls == ["reset", "version"]
    assert [part.label for part in machine.requests[0].system_partitions_to_wipe] == ["STATE", "EPHEMERAL"]
    assert (machine.requests[0].graceful, machine.requests[0].reboot) == (False, True)


async def test_invalid_credentials_are_reported_but_not_shown(
    plugin: Plugin, configuration: str, closed_port: int
) -> None:
    inputs = Machine(port=closed_port).inputs(machineConfigurationInput=configuration)
    inputs["clientConfiguration"]["clientKey"] = "c2VjcmV0"
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await plugin.create(APPLY, inputs)
    assert "the client configuration cannot be used" in str(caught.value.details())
    assert "c2VjcmV0" not in str(caught.value.details())


def test_credentials_are_decoded_from_base64() -> None:
    credentials = client.credentials(Machine().inputs())
    assert isinstance(credentials, Credentials)
    assert credentials.key.startswith(b"-----BEGIN ED25519 PRIVATE KEY")
