"""A program without a Cluster says when a node runs another Talos."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.machine_config import warn_of_other_version

from talos_stacks.components import machine_config
from talos_stacks.state.report import report_file, start_report
from talos_stacks.topology import load
from tests.cli.memory_project import secrets
from tests.memory_cluster.machine import VERSION
from tests.versions import CONTRACT_1_13, NEXT_TALOS_PATCH


@pytest.mark.parametrize(
    ("talos", "is_on", "problem"),
    [
        (VERSION, True, ""),
        (NEXT_TALOS_PATCH, True, f"cp1 runs Talos {VERSION} and not {NEXT_TALOS_PATCH}"),
        (VERSION, False, "cp1 is not known to run Talos"),
    ],
)
def test_only_a_node_that_runs_the_version_is_up_to_date(memory, monkeypatch, talos, is_on, problem):
    node = {"name": "cp1", "role": "controlplane", "address": memory["cp1"].address, "installDisk": {"serial": "A"}}
    settings = {"network": {"nodes": "192.0.2.0/24"}, "platform": {"kind": "bare-metal"}, "nodes": [node]}
    topology = load({"name": "memory", "versions": CONTRACT_1_13 | {"talos": talos}, **settings})
    if not is_on:
        memory["cp1"].power_off()
    monkeypatch.setattr("pulumi.log.warn", warn := Mock())
    with report_file() as file:
        monkeypatch.setenv(*file.environment.popitem())
        start_report()
        asyncio.run(warn_of_other_version(topology, topology.nodes[0], secrets()[0]))
        caveats = file.read().caveats
    assert len(caveats) == warn.call_count == bool(problem) and problem in "".join(caveats)


@pytest.mark.parametrize(
    ("state", "cluster", "is_asked"), [([{}], None, True), ([], None, False), ([{}], "main", False)]
)
async def test_only_a_configured_node_outside_a_cluster_is_asked(monkeypatch, state, cluster, is_asked):
    def register(component, *_):
        component.__dict__["urn"] = known("urn")

    def known(value):
        return Mock(future=AsyncMock(return_value=value))

    monkeypatch.setattr(pulumi.ComponentResource, "__init__", register)
    monkeypatch.setattr(machine_config, "StateReader", lambda: Mock(resources=state))
    monkeypatch.setattr(machine_config, "current_program", lambda: Mock(cluster_name=cluster))
    monkeypatch.setattr(machine_config, "config_text", lambda _: Mock(apply=lambda check: check("config")))
    monkeypatch.setattr(machine_config, "warn_of_other_version", ask := AsyncMock())
    assert await machine_config.MachineConfig("cp1", Mock(bundle=known("bundle"))).text == "config"
    assert ask.called is is_asked
