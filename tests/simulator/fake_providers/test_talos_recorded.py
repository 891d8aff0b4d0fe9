"""The fake Talos provider responds to each recorded call as the real plugin did."""

from collections.abc import AsyncIterator
from typing import Any

import grpc
import pytest
from pulumi.runtime.proto import provider_pb2 as proto

from talos_stacks.machinery import kubeconfig
from talos_stacks.simulator.fake_providers.talos import client
from talos_stacks.simulator.fake_providers.talos.provider import Talos
from talos_stacks.simulator.fake_providers.values import encode
from tests.simulator.fake_providers.plugin import Plugin, serve, urn
from tests.simulator.fake_providers.recording import (
    as_recorded,
    fill_placeholders,
    matches_recording,
    recorded,
    secrets,
)

SECRETS, APPLY = "talos:machine/secrets:Secrets", "talos:machine/configurationApply:ConfigurationApply"
BOOTSTRAP, KUBECONFIG = "talos:machine/bootstrap:Bootstrap", "talos:cluster/kubeconfig:Kubeconfig"
SCHEMATIC = "talos:imageFactory/schematic:Schematic"

#: The changed inputs for the recorded calls that only describe their change in words.
CHANGES: dict[tuple[str, str], dict[str, Any]] = {
    (SECRETS, "newer patch version"): {"talosVersion": "v1.13.1"},
    (SECRETS, "older version"): {"talosVersion": "v1.12.0"},
    (SECRETS, "version left out"): {"talosVersion": None},
    (APPLY, "node"): {"node": "10.5.0.3"},
    (APPLY, "a patch added"): {"configPatches": ["machine:\n  install:\n    disk: /dev/vda\n"]},
    (APPLY, "apply mode"): {"applyMode": "no_reboot"},
    (APPLY, "on destroy"): {"onDestroy": {"reset": True}},
    (BOOTSTRAP, "node"): {"node": "10.5.0.3"},
    (KUBECONFIG, "node"): {"node": "10.5.0.3"},
}


class Machine:
    """A client stub that accepts every call. test_talos_wire.py covers the real calls."""

    def __init__(self, *_: Any, **__: Any) -> None:
        pass

    async def __aenter__(self) -> Machine:
        return self

    async def __aexit__(self, *_: object) -> None:
        pass

    async def disks(self) -> tuple[()]:
        return ()

    async def apply(self, configuration: str, **_: Any) -> None:
        assert "machine:" in configuration


@pytest.fixture
async def plugin(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Plugin]:
    monkeypatch.setattr(client, "Client", Machine)
    monkeypatch.setattr("talos_stacks.simulator.fake_providers.talos.provider.generate_secrets", lambda _: secrets())

    async def bootstrap(_: Any, **__: Any) -> None:
        return None

    async def fetch(_: Any) -> str:
        return kubeconfig("demo", "https://192.168.1.120:6443", secrets())

    monkeypatch.setattr("talos_stacks.simulator.fake_providers.talos.nodes.Client.bootstrap", bootstrap)
    monkeypatch.setattr("talos_stacks.simulator.fake_providers.talos.nodes.Client.kubeconfig", fetch)
    async with serve(Talos()) as plugin:
        yield plugin


async def state_of(plugin: Plugin, token: str) -> tuple[dict[str, Any], dict[str, Any]]:
    created = next(item for item in recorded() if item["call"] == "Create" and item["resource"] == token)
    inputs = fill_placeholders(created["properties"])
    return inputs, (await plugin.create(token, inputs))[1]


@pytest.mark.parametrize("index", range(45))
async def test_recorded_call_gets_the_same_response(plugin: Plugin, index: int) -> None:
    assert len(recorded()) == 45
    item = recorded()[index]
    await REPLAY[item["call"]](plugin, item)


async def replay_check(plugin: Plugin, item: dict[str, Any]) -> None:
    request = proto.CheckRequest(urn=urn(item["resource"]), news=encode(fill_placeholders(item["news"])))
    if "error" in item:
        with pytest.raises(grpc.aio.AioRpcError) as caught:
            await plugin.stub.Check(request)
        assert caught.value.details() == item["error"]
        return
    response = await plugin.stub.Check(request)
    assert matches_recording(as_recorded(response.inputs), item["inputs"])
    failures = [{"property": failure.property, "reason": failure.reason} for failure in response.failures]
    if "nope" in item["news"]:  # the fake is stricter than the real plugin
        assert [failure["property"] for failure in failures] == ["nope"]
    else:
        assert failures == item["failures"]


async def replay_create(plugin: Plugin, item: dict[str, Any]) -> None:
    preview = item["call"] != "Create"
    request = proto.CreateRequest(
        urn=urn(item["resource"]), properties=encode(fill_placeholders(item["properties"])), preview=preview
    )
    response = await plugin.stub.Create(request)
    assert response.id == item["id"]
    outputs = as_recorded(response.properties)
    assert outputs.keys() == item["outputs"].keys()
    assert {name: value for name, value in outputs.items() if not matches_recording(value, item["outputs"][name])} == {}


async def replay_diff(plugin: Plugin, item: dict[str, Any]) -> None:
    inputs, state = await state_of(plugin, item["resource"])
    news = {**inputs, **CHANGES.get((item["resource"], item["what"]), {})}
    response = await plugin.diff(item["resource"], state, news)
    assert proto.DiffResponse.DiffChanges.Name(response.changes) == item["changes"]
    assert list(response.replaces) == item["replaces"]
    assert sorted(response.diffs) == item["diffs"]
    assert not response.hasDetailedDiff  # for the real plugin, Pulumi logs an empty one and computes its own


async def replay_invoke(plugin: Plugin, item: dict[str, Any]) -> None:
    with pytest.raises(grpc.aio.AioRpcError, match="is not simulated"):
        await plugin.stub.Invoke(
            proto.InvokeRequest(tok=item["resource"], args=encode(fill_placeholders(item["args"])))
        )


REPLAY = {
    "Check": replay_check,
    "Create": replay_create,
    "Create in preview": replay_create,
    "Diff": replay_diff,
    "Invoke": replay_invoke,
}
