"""Advice that needs Pulumi itself is followed on a running cluster. The tests run in order on one cluster."""

import asyncio
from collections.abc import Iterator
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
import yaml
from talos_stacks.components.relay.endpoints import RelayEndpoints

from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.state.deployed import DeployedState
from tests.advice.reading import arguments_of, named_in
from tests.e2e.support.rehearsal import Rehearsal
from tests.versions import CONTRACT

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

WORKER = "lab-worker-01"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    rehearsal.topology["allowSchedulingOnControlPlanes"] = True
    rehearsal.topology["nodes"] = [rehearsal.node("lab-controlplane-01"), rehearsal.node(WORKER)]
    rehearsal.save()
    with rehearsal.deployed():
        yield rehearsal
        assert rehearsal.journal("violation") == []


def test_leftover_key_of_a_rebuild_is_removed(cluster: Rehearsal) -> None:
    secrets = write_secrets_yaml(generate_secrets(CONTRACT))
    cluster.pulumi("config", "set", "--secret", "recoveredSecrets", "--", secrets)
    output = cluster.pulumi("preview", "--non-interactive", fails=True)
    assert "the state is rebuilt, but the config still asks for that" in output
    cluster.pulumi(*arguments_of(output, "pulumi config rm")[1:])
    assert cluster.steps() == {}


def test_replaced_apply_repeats_the_call_and_keeps_the_machine(cluster: Rehearsal, monkeypatch) -> None:
    """Only another version of the provider would cause the error, so the test calls the hook."""
    urn = next(item["urn"] for item in cluster.state() if item["urn"].endswith(f":ConfigurationApply::{WORKER}"))
    monkeypatch.setattr(pulumi, "ResourceHook", lambda _name, function, *_: function)
    endpoints = RelayEndpoints(Mock(address=AsyncMock(return_value="127.0.0.1:2")), Mock(), DeployedState())
    (hook,) = endpoints.apply_hooks.before_update
    with pytest.raises(pulumi.RunError, match="without verifying it") as error:
        asyncio.run(hook(SimpleNamespace(name=WORKER, urn=urn, new_inputs={})))
    since = len(cluster.journal())
    cluster.cli(*arguments_of(str(error.value), "up --replace"), "--yes")
    assert cluster.machines_with("configuration", since) == [WORKER]
    assert cluster.machines_with("reset", since) == cluster.machines_with("reboot", since) == []


def test_talos_is_installed_again_after_a_retirement_that_wipes_its_disk(cluster: Rehearsal) -> None:
    since = len(cluster.journal())
    cluster.node(WORKER)["installDisk"] = {"ambiguous": True, "match": 'disk.bus_path.endsWith("virtio2")'}
    cluster.save()
    advice = " ".join(cluster.cli_result("diff").stdout.split())
    labels = named_in(advice, r"retire the node with `rollout.reset.systemLabelsToWipe: (\S+)`, which erases")
    cluster.topology["rollout"] = {"reset": {"systemLabelsToWipe": yaml.safe_load(labels)}}
    cluster.node(WORKER)["retire"] = True
    cluster.save()
    cluster.up()
    del cluster.topology["rollout"], cluster.node(WORKER)["retire"]
    cluster.save()
    cluster.power(WORKER, "cycle")
    cluster.up()
    assert cluster.machines_with("reset", since) == cluster.machines_with("installed", since) == [WORKER]
    assert cluster.steps() == {}
